"""The lock of the blocking client."""

import contextlib
import threading
from collections.abc import Callable, Iterator

from ._core.claim import BaseLock, Claim
from ._io.blocking import Transport
from .errors import Error


class Lock(BaseLock):
    """A held lock, which renews its lease in a thread of its own; see `Bucket.lock`."""

    def __init__(
        self, transport: Transport, claim: Claim, token: int, on_lost: Callable[[], object] | None
    ) -> None:
        super().__init__(claim, token)
        self.lost = threading.Event()
        """Set when the lease is lost."""
        self._run, self._on_lost, self._ended = transport.run, on_lost, threading.Event()
        self._keeper = _start(self._keep)

    def _keep(self) -> None:
        while self.is_held:
            is_due, pause = self._claim.schedule()
            if is_due:
                _start(self._renew)
            self._ended.wait(pause)
        if self._claim.is_lost:
            self.lost.set()
            if self._on_lost is not None:
                self._on_lost()

    def _renew(self) -> None:
        # The error of a closed client, whose lease then runs out.
        with contextlib.suppress(RuntimeError):
            self._run(self._claim.renew())
        if not self.is_held:
            self._ended.set()

    def _release(self) -> None:
        self._claim.end()
        self._ended.set()
        self._keeper.join()
        try:
            self._run(self._claim.release())
        finally:
            if self._claim.is_lost:
                self.lost.set()


def _start(work: Callable[[], None]) -> threading.Thread:
    thread = threading.Thread(target=work, name="cartwheel-lock", daemon=True)
    thread.start()
    return thread


@contextlib.contextmanager
def holding(
    transport: Transport, claim: Claim, on_lost: Callable[[], object] | None
) -> Iterator[Lock]:
    lock = Lock(transport, claim, transport.run(claim.acquire()), on_lost)
    try:
        yield lock
    except BaseException:
        with contextlib.suppress(Error):
            lock._release()
        raise
    lock._release()
