"""The lock of the asyncio client."""

import asyncio
import contextlib
import sys
from collections.abc import AsyncIterator, Callable

from ._core.claim import BaseLock, Claim
from ._io.asynchronous import Transport
from .errors import Error


class AsyncLock(BaseLock):
    """A held lock, which renews its lease in tasks of its own; see `AsyncBucket.lock`."""

    def __init__(
        self, transport: Transport, claim: Claim, token: int, on_lost: Callable[[], object] | None
    ) -> None:
        super().__init__(claim, token)
        self.lost = asyncio.Event()
        """Set when the lease is lost."""
        block = asyncio.current_task()
        assert block is not None
        self._run, self._on_lost, self._block = transport.run, on_lost, block
        self._renewals: set[asyncio.Task[None]] = set()
        self._keeper = asyncio.create_task(self._keep())

    async def _keep(self) -> None:
        while self.is_held:
            is_due, pause = self._claim.schedule()
            if is_due:
                renewal = asyncio.create_task(self._renew())
                self._renewals.add(renewal)
                renewal.add_done_callback(self._renewals.discard)
            await asyncio.sleep(pause)
        self._cancel_block()

    async def _renew(self) -> None:
        # The error of a closed client, whose lease then runs out.
        with contextlib.suppress(RuntimeError):
            await self._run(self._claim.renew())
        if self._claim.is_lost:
            self._cancel_block()

    def _cancel_block(self) -> None:
        if not self.lost.is_set():
            self._block.cancel()
            self._report_loss()

    def _report_loss(self) -> None:
        self.lost.set()
        if self._on_lost is not None:
            self._block.get_loop().call_soon(self._on_lost)

    def _uncancel(self) -> bool:
        """Withdraws this lock's cancellation of the block, and says whether it was the only one."""
        if sys.version_info >= (3, 11):
            return self.lost.is_set() and self._block.uncancel() == 0
        return self.lost.is_set()

    async def _release(self) -> None:
        self._claim.end()
        for task in (self._keeper, *self._renewals):
            task.cancel()
        # A block that never awaits gives the keeper no turn.
        if self._claim.is_lost and not self.lost.is_set():
            self._report_loss()
        try:
            await self._run(self._claim.release())
        finally:
            if self._claim.is_lost:
                self.lost.set()


@contextlib.asynccontextmanager
async def holding(
    transport: Transport, claim: Claim, on_lost: Callable[[], object] | None
) -> AsyncIterator[AsyncLock]:
    lock = AsyncLock(transport, claim, await transport.run(claim.acquire()), on_lost)
    try:
        yield lock
    except BaseException as error:
        is_loss = lock._uncancel() and isinstance(error, asyncio.CancelledError)
        with contextlib.suppress(Error):
            await lock._release()
        if is_loss:
            raise claim.loss() from error
        raise
    lock._uncancel()
    await lock._release()
