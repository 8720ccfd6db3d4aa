"""The values that the only writer of a key may read, if it reads before each write."""

from dataclasses import dataclass, field


@dataclass
class SingleWriter:
    # The last acknowledged value, until a write with its context is sent.
    required: int | None = None
    # Whether a put was acknowledged, and no delete was sent since.
    exists: bool = False
    # The values that were sent, and that no acknowledged write has replaced.
    allowed: set[int] = field(default_factory=set)

    def send(self, value: int | None) -> None:
        """Notes a put, or with `None` a delete, whose outcome is not known yet."""
        self.required = None
        if value is None:
            self.exists = False
        else:
            self.allowed.add(value)

    def acknowledge(self, value: int | None, replaced: set[int]) -> None:
        self.required = value
        self.exists = value is not None
        self.allowed -= replaced

    def violation(self, found: set[int]) -> str | None:
        """Judges a read that must see all acknowledged writes."""
        if (self.required is not None and self.required not in found) or (self.exists and not found):
            return f"a write is lost: found {sorted(found)} in {self}"
        if not found <= self.allowed:
            return f"a value is resurrected or invented: found {sorted(found)} in {self}"
        return None
