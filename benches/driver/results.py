"""The output of a run."""


def note(text: str) -> None:
    print(text, flush=True)


def table(headings: list[str], rows: list[list[str]]) -> list[str]:
    head, *body = [f"| {' | '.join(cells)} |" for cells in [headings, *rows]]
    return ["", head, "|---" * len(headings) + "|", *body] if rows else []
