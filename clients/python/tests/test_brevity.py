"""The applications of the guide, against the same applications with redis-py."""

import re

import pytest
from support import ROOT

WITH_REDIS = {
    "Sessions": """
        from redis import Redis
        r = Redis(decode_responses=True)
        def log_in(token, user):
            r.set(f"session:{token}", user, ex=1800)
        def user_of(token):
            return r.getex(f"session:{token}", ex=1800)
        def log_out(token):
            r.delete(f"session:{token}")
    """,
    "A cart": """
        from redis import Redis
        r = Redis(decode_responses=True)
        def add(user, item, quantity):
            return r.hincrby(f"cart:{user}", item, quantity)
        def remove(user, item):
            return r.hdel(f"cart:{user}", item)
        def show(user):
            return {item: int(n) for item, n in r.hgetall(f"cart:{user}").items()}
    """,
    "A rate limit": """
        from redis import Redis
        r = Redis()
        def is_allowed(user):
            key = f"calls:{user}"
            return r.pipeline().incr(key).expire(key, 60, nx=True).execute()[0] <= 10
    """,
    "A stock count": """
        from redis import Redis
        r = Redis()
        def restock(item, count):
            return r.incrby(f"stock:{item}", count)
        def take(item):
            if r.decr(f"stock:{item}") >= 0:
                return True
            r.incr(f"stock:{item}")
            return False
    """,
}


def lines(code: str) -> list[str]:
    return [line for line in code.splitlines() if line.strip()]


@pytest.mark.parametrize("title", WITH_REDIS)
def test_an_application_has_no_more_lines_than_with_redis(title: str) -> None:
    guide = (ROOT / "docs/using/GUIDE.md").read_text()
    ours = re.findall(rf"^### {title}\n.*?^```python\n(.*?)^```", guide, re.M | re.S)[0]
    assert re.findall("def .*", ours) == re.findall("def .*", WITH_REDIS[title])
    assert len(lines(ours)) <= len(lines(WITH_REDIS[title]))
    assert max(map(len, lines(ours))) <= 100
