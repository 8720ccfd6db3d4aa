"""Orders of about 725 bytes as plain JSON: nested, with repeated attribute names, and words of skewed frequency."""

import random
from collections.abc import Iterator
from itertools import accumulate
from typing import Any

WORDS = 5000
STATUSES = ("delivered", "shipped", "paid", "pending", "cancelled")
STATUS_WEIGHTS = (70, 12, 8, 7, 3)
COUNTRIES = ("US", "DE", "GB", "FR", "JP", "BR")


def orders(count: int, seed: int = 1) -> Iterator[dict[str, Any]]:
    """The same orders for the same seed. `customer` and `order` together are unique."""
    draw = random.Random(seed)
    syllables = [consonant + vowel for consonant in "bcdfghklmnprstvw" for vowel in "aeiou"]
    words = ["".join(draw.choices(syllables, k=draw.randint(2, 4))) for _ in range(WORDS)]
    # Zipf's law: the word of rank k has the weight 1/k.
    weights = list(accumulate(1 / rank for rank in range(1, WORDS + 1)))

    def text(length: int) -> str:
        return " ".join(draw.choices(words, cum_weights=weights, k=length))

    for number in range(count):
        lines = [
            {
                "sku": f"SKU-{draw.randrange(100_000):05}",
                "title": text(3),
                "quantity": draw.randint(1, 4),
                "price_cents": draw.randrange(199, 20_000),
            }
            for _ in range(draw.randint(2, 5))
        ]
        yield {
            "customer": f"customer-{number // 25:07}",
            "order": f"order-{number:09}",
            "status": draw.choices(STATUSES, STATUS_WEIGHTS)[0],
            "created_at": f"2026-{draw.randint(1, 12):02}-{draw.randint(1, 28):02}T{draw.randrange(24):02}:"
            f"{draw.randrange(60):02}:{draw.randrange(60):02}Z",
            "total_cents": draw.randrange(199, 200_000),
            "shipping_address": {
                "name": text(2),
                "street": f"{draw.randrange(1, 999)} {text(2)}",
                "city": text(1),
                "postal_code": f"{draw.randrange(100_000):05}",
                "country": draw.choice(COUNTRIES),
            },
            "lines": lines,
            "note": text(16),
        }


def item(order: dict[str, Any]) -> dict[str, Any]:
    """An order in DynamoDB's JSON."""

    def attribute(value: Any) -> dict[str, Any]:
        if isinstance(value, dict):
            return {"M": item(value)}
        if isinstance(value, list):
            return {"L": [attribute(each) for each in value]}
        return {"S": value} if isinstance(value, str) else {"N": str(value)}

    return {name: attribute(value) for name, value in order.items()}
