"""An asyncio connection, with many requests in flight and replies in any order."""

import asyncio
import contextlib
import math
import os
import time
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, cast

from .._core import frames, handshake
from .._core.settings import Settings
from .._core.steps import Call, Drained, Failure, Frame, Lost, Pending, Stage
from .._fork import ForkAware
from ..errors import Unreachable
from . import sockets

# Queued frames are joined into writes of about this size.
_WRITE_SIZE = 256 * 1024


@dataclass(slots=True)
class _Waiting:
    call: Call
    body: bytes
    deadline: float
    answer: "asyncio.Future[Any]"
    timer: asyncio.TimerHandle
    is_sent: bool = False


class Pipeline(asyncio.Protocol, ForkAware):
    """Call ids are never reused, so a late reply can't reach another request.

    Callers only queue their calls and wait for a future. Whole frames are written by `_flush`,
    outside any task, so that a cancellation can't leave half a frame on the connection.
    """

    def __init__(
        self, settings: Settings, cluster: handshake.OwnCluster, on_silence: Callable[[float], None]
    ) -> None:
        self._cluster = cluster
        self._settings, self._on_silence = settings, on_silence
        self._loop = asyncio.get_running_loop()
        self._transport: asyncio.Transport | None = None
        self._descriptor: int | None = None
        self._reader = frames.Reader()
        self._call_id = handshake.CALL_ID
        self._waiting: dict[int, _Waiting] = {}
        self._queue: deque[int] = deque()
        self._credits = self._frame_limit = 0
        self._is_paused = self._will_flush = self._is_retired = False
        self._quiet_since = math.inf
        self.ended: Failure | None = None
        self.welcome: asyncio.Future[handshake.Welcome | Failure] = self._loop.create_future()
        ForkAware.__init__(self)

    def call(self, call: Call) -> "asyncio.Future[Frame | Lost | Pending]":
        answer: asyncio.Future[Frame | Lost | Pending] = self._loop.create_future()
        body = call.encode()
        try:
            frames.check_length(body, self._frame_limit)
        except Failure as failure:
            answer.set_result(Lost(failure, Stage.UNSENT))
            return answer
        self._call_id += 1
        deadline = call.begin(time.monotonic())
        if call.pending_after is not None and call.began + call.pending_after < deadline:
            timer = self._loop.call_later(call.pending_after, self._answer_pending, self._call_id)
        else:
            timer = self._loop.call_later(deadline - call.began, self._expire, self._call_id)
        self._waiting[self._call_id] = _Waiting(call, body, deadline, answer, timer)
        self._queue.append(self._call_id)
        self._quiet_since = min(self._quiet_since, call.began + call.wait)
        self._flush_soon()
        return answer

    def retire(self) -> None:
        """Closes the connection once its calls have ended."""
        self._is_retired = True
        if not self._waiting:
            self.close()

    def close(self) -> None:
        self._end(sockets.closed())

    def after_fork(self) -> None:
        # Closing the transport would unregister it from the selector that the parent shares.
        if self._descriptor is not None:
            # The socket may be closed already, and its number may belong to another file.
            with contextlib.suppress(OSError), open(os.devnull, "rb") as nothing:
                if os.path.samestat(os.fstat(self._descriptor), self._identity):
                    os.dup2(nothing.fileno(), self._descriptor, inheritable=False)
            self._descriptor = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        sock = transport.get_extra_info("socket")
        if self.ended is not None or sock is None:
            self._transport.abort()
            return
        self._identity: os.stat_result = os.fstat(sock.fileno())
        self._descriptor = sock.fileno()
        sockets.configure(sock)
        try:
            self._transport.write(handshake.hello(self._settings, self._cluster))
        except Failure as failure:
            self._end(failure)

    def connection_lost(self, exc: Exception | None) -> None:
        self._end(sockets.broken(exc))

    def eof_received(self) -> None:
        self._end(sockets.broken(None))

    def pause_writing(self) -> None:
        self._is_paused = True

    def resume_writing(self) -> None:
        self._is_paused = False
        self._flush_soon()

    def data_received(self, data: bytes) -> None:
        try:
            for frame in self._reader.feed(data):
                self._take(frame)
        except Failure as failure:
            self._end(failure)
        self._quiet_since = self._next_reply_due(time.monotonic())

    def _next_reply_due(self, now: float) -> float:
        """A node that holds only long polls does not count as silent before a heartbeat is due."""
        due = math.inf
        for waiting in self._waiting.values():
            if (due := min(due, waiting.call.began + waiting.call.wait)) <= now:
                return now
        return due

    def _take(self, frame: Frame) -> None:
        if self.welcome.done():
            self._settle(frame.call_id, frame)
            return
        welcome = handshake.welcome(frame)
        self._cluster.check(welcome)
        self._credits, self._frame_limit = welcome.credits, welcome.frame_limit
        self.welcome.set_result(welcome)

    def _flush_soon(self) -> None:
        if self._queue and not self._will_flush:
            self._will_flush = True
            # A timer runs after the loop's reads, unlike `call_soon`. A write to a node that has
            # stopped could fail, and the transport would then drop the node's unread last frame.
            self._loop.call_later(0, self._flush)

    def _flush(self) -> None:
        self._will_flush = False
        while self._transport is not None and not self._is_paused and (data := self._next_write()):
            self._transport.write(data)

    def _next_write(self) -> bytearray:
        data, now = bytearray(), time.monotonic()
        while self._queue and self._credits > 0 and len(data) < _WRITE_SIZE:
            call_id = self._queue.popleft()
            waiting = self._waiting.get(call_id)
            if waiting is None or waiting.answer.done() or waiting.deadline <= now:
                self._settle(call_id, Lost(sockets.no_time(), Stage.UNSENT))
                continue
            call, remaining = waiting.call, frames.remaining_ms(waiting.deadline - now)
            data += frames.encode(call.kind, call.flags, call_id, remaining, waiting.body)
            waiting.is_sent, waiting.body = True, b""
            self._credits -= 1
        return data

    def _settle(self, call_id: int, answer: Frame | Lost) -> None:
        """Ends a call. A cancelled call stays until now: the node still counts it as in flight."""
        waiting = self._waiting.pop(call_id, None)
        if waiting is None:
            return
        waiting.timer.cancel()
        if not waiting.answer.done():
            waiting.answer.set_result(answer)
        if waiting.is_sent:
            self._credits += 1
            self._flush_soon()
        if self._is_retired and not self._waiting:
            self.close()

    def _answer_pending(self, call_id: int) -> None:
        """Wakes the caller of a late call. A call that is not late thus needs only one timer."""
        waiting = self._waiting[call_id]
        left = waiting.deadline - time.monotonic()
        waiting.timer = self._loop.call_later(left, self._expire, call_id)
        if not waiting.answer.done():
            caller, waiting.answer = waiting.answer, self._loop.create_future()
            caller.set_result(Pending(waiting.call, waiting.answer))

    def _expire(self, call_id: int) -> None:
        if self._waiting[call_id].is_sent:
            self._settle(call_id, Lost(sockets.no_reply(), Stage.SENT))
        else:
            self._settle(call_id, Lost(sockets.no_time(), Stage.UNSENT))
        # One short timeout is no reason to break the other calls of this connection.
        since = self._quiet_since
        if time.monotonic() - since >= 0.9 * self._settings.attempt_timeout:
            self._on_silence(since)
            self._end(Failure(Unreachable, "the node has gone silent"))

    def _end(self, failure: Failure) -> None:
        if self.ended is not None:
            return
        self.ended, self._descriptor = failure, None
        self._queue.clear()
        if self._transport is not None:
            self._transport.abort()
        if not self.welcome.done():
            self.welcome.set_result(failure)
        for call_id, waiting in list(self._waiting.items()):
            stage = Stage.SENT if waiting.is_sent else Stage.UNSENT
            is_drained = isinstance(failure, Drained)
            self._settle(call_id, Lost(failure, Stage.CONNECTING if is_drained else stage))
