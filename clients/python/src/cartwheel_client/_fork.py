"""Resets the state that a child process must not share with its parent: sockets and locks."""

import os
import weakref


class ForkAware:
    """An object whose `after_fork` is called in each child process."""

    def __init__(self) -> None:
        _watched.add(self)

    def after_fork(self) -> None:
        raise NotImplementedError


_watched: weakref.WeakSet[ForkAware] = weakref.WeakSet()
_process = os.getpid()


def check() -> None:
    """Handles a fork. Each request calls this, since servers that fork in C skip Python's hooks."""
    global _process
    if _process != os.getpid():
        for watched in list(_watched):
            watched.after_fork()
        _process = os.getpid()


# At once, not at the child's first request: while the child holds a copy of a socket, the parent
# can't reset that connection, and the kernel would still deliver an abandoned write.
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=check)
