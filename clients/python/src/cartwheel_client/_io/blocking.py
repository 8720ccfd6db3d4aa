"""The blocking transport. A call has its connection to itself, so threads never share a socket."""

import concurrent.futures
import contextlib
import os
import selectors
import socket
import ssl
import threading
import time
from collections.abc import Callable
from typing import Any, TypeVar

from .. import _fork
from .._core import frames, handshake, names
from .._core.exchange import Exchange
from .._core.settings import Settings
from .._core.steps import (
    Answer,
    Call,
    Drained,
    Failure,
    Frame,
    Lost,
    Pending,
    Retire,
    Sleep,
    Stage,
    Start,
    Step,
    Steps,
    Wait,
)
from ..errors import ProtocolError
from . import sockets

T = TypeVar("T")

_READ_SIZE = 64 * 1024
# `settimeout` refuses infinity.
_WAIT_MAX = 24 * 3600.0


def _left(deadline: float) -> float:
    left = deadline - time.monotonic()
    if left <= 0:
        raise TimeoutError
    return min(left, _WAIT_MAX)


def _open(addresses: list[tuple[str, int]], deadline: float) -> socket.socket:
    """Connects by Happy Eyeballs (RFC 8305): the attempts overlap, and the first success wins."""
    targets, error = sockets.resolve(addresses), OSError()
    with selectors.DefaultSelector() as attempts, contextlib.ExitStack() as losers:
        while targets or attempts.get_map():
            left = _left(deadline)
            try:
                if targets:
                    family, kind, protocol, _, address = targets.pop(0)
                    sock = losers.enter_context(socket.socket(family, kind, protocol))
                    sock.setblocking(False)
                    with contextlib.suppress(BlockingIOError):
                        sock.connect(address)
                    attempts.register(sock, selectors.EVENT_WRITE, sock)
                for key, _ in attempts.select(min(left, sockets.ATTEMPT_DELAY)):
                    attempts.unregister(sock := key.data)
                    if code := sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
                        raise OSError(code, os.strerror(code))
                    return socket.socket(sock.family, sock.type, sock.proto, sock.detach())
            except OSError as cause:
                error = cause
    raise error


def _lost(cause: Failure | OSError, stage: Stage) -> Lost:
    if isinstance(cause, Failure):
        return Lost(cause, Stage.CONNECTING if isinstance(cause, Drained) else stage)
    if isinstance(cause, TimeoutError):
        return Lost(sockets.no_reply() if stage is Stage.SENT else sockets.no_time(), stage)
    return Lost(sockets.broken(cause), stage)


def _in_background(call: Call, finish: Callable[[], Frame | Lost | Pending]) -> Pending:
    """Finishes a call in a thread of its own, which ends with the call's timeout at the latest."""
    future: concurrent.futures.Future[Frame | Lost] = concurrent.futures.Future()
    future.set_running_or_notify_cancel()
    call.pending_after = None

    def run() -> None:
        try:
            answer = finish()
            assert not isinstance(answer, Pending)
        except BaseException as error:
            future.set_exception(error)
        else:
            future.set_result(answer)

    try:
        threading.Thread(target=run, name="cartwheel-call", daemon=True).start()
    except RuntimeError:
        # The process is at its limit of threads, or the interpreter is shutting down.
        run()
    return Pending(call, future)


class Connection(_fork.ForkAware):
    def __init__(self, endpoint: str, deadline: float) -> None:
        self._host, addresses = names.targets(endpoint)
        self._socket = _open(addresses, deadline)
        self._reader = frames.Reader()
        self._call_id = handshake.CALL_ID
        self.frame_limit = 0
        super().__init__()

    def greet(
        self, settings: Settings, cluster: handshake.OwnCluster, deadline: float
    ) -> handshake.Welcome:
        sockets.configure(self._socket)
        if settings.tls is not None:
            self._socket.settimeout(_left(deadline))
            self._socket = settings.tls.wrap_socket(self._socket, server_hostname=self._host)
        self._send(handshake.hello(settings, cluster), deadline)
        welcome = handshake.welcome(self._receive(deadline))
        cluster.check(welcome)
        self.frame_limit = welcome.frame_limit
        return welcome

    def request(self, call: Call, body: bytes, deadline: float) -> Lost | None:
        self._call_id += 1
        remaining = frames.remaining_ms(_left(deadline))
        request = frames.encode(call.kind, call.flags, self._call_id, remaining, body)
        try:
            self._send(request, deadline)
        except (ConnectionError, ssl.SSLError) as cause:
            # The end of the frame was not sent, and a node starts only complete requests.
            return Lost(sockets.broken(cause), Stage.UNSENT)
        return None

    def reply(self, deadline: float) -> Frame:
        frame = self._receive(deadline)
        if frame.call_id != self._call_id:
            raise Failure(ProtocolError, f"a reply to call {frame.call_id}, which is not in flight")
        return frame

    def _send(self, data: bytes, deadline: float) -> None:
        rest = memoryview(data)
        while rest:
            self._socket.settimeout(_left(deadline))
            rest = rest[self._socket.send(rest) :]

    def _receive(self, deadline: float) -> Frame:
        # The last frame of the connection may have been read together with the previous reply.
        data = b""
        while True:
            for frame in self._reader.feed(data):
                return frame
            self._socket.settimeout(_left(deadline))
            data = self._socket.recv(_READ_SIZE)
            if not data:
                raise sockets.broken(None)

    def is_alive(self) -> bool:
        """Checks an idle connection: a write on a closed one would be in doubt for no reason."""
        try:
            self._socket.setblocking(False)
            self._socket.recv(1)
        except (BlockingIOError, ssl.SSLWantReadError):
            return True
        except OSError:
            pass
        return False

    def close(self) -> None:
        self._socket.close()

    def after_fork(self) -> None:
        # This closes only the child's descriptor, and sends nothing.
        self.close()


class Transport(_fork.ForkAware):
    """Runs requests in the calling thread, over a pool of idle connections.

    With hedging, late calls, hedges, pings and calls on new connections get a thread each.
    """

    def __init__(self, exchange: Exchange) -> None:
        self._exchange = exchange
        self._lock = threading.Lock()
        self._idle: dict[str, list[Connection]] = {}
        self._is_closed = False
        super().__init__()

    def after_fork(self) -> None:
        self._lock, self._idle = threading.Lock(), {}

    def run(self, steps: Steps[T]) -> T:
        if self._is_closed:
            raise RuntimeError("the client is closed")
        answer: Answer = None
        while True:
            _fork.check()
            try:
                step = steps.send(answer)
            except StopIteration as end:
                result: T = end.value
                return result
            try:
                answer = self._perform(step)
            except BaseException:
                # Abandons the pending calls now, and not when the traceback is collected.
                steps.close()
                raise

    def close(self) -> None:
        _fork.check()
        with self._lock:
            self._is_closed = True
            endpoints = list(self._idle)
        for endpoint in endpoints:
            self._retire(endpoint)

    def _perform(self, step: Step) -> Answer:
        match step:
            case Call():
                return self._call(step)
            case Start(call):
                return _in_background(call, lambda: self._call(call))
            case Wait(calls, seconds):
                futures: list[Any] = [pending.future for pending in calls]
                concurrent.futures.wait(futures, seconds, concurrent.futures.FIRST_COMPLETED)
            case Sleep(seconds):
                time.sleep(seconds)
            case Retire(endpoint):
                self._retire(endpoint)
        return None

    def _call(self, call: Call) -> Frame | Lost | Pending:
        if call.deadline <= time.monotonic():
            return Lost(sockets.no_time(), Stage.UNSENT)
        idle = self._take(call.endpoint)
        if idle is None and call.pending_after is not None:
            # The kernel of a frozen node accepts connections, so the handshake would block.
            return _in_background(call, lambda: self._call(call))
        try:
            connection = idle or self._connect(call)
        except Failure as failure:
            return Lost(failure, Stage.CONNECTING)
        try:
            lost = self._request(connection, call)
        except BaseException:
            connection.close()
            raise
        if lost is None:
            return self._reply(connection, call, call.end())
        connection.close()
        return lost

    def _request(self, connection: Connection, call: Call) -> Lost | None:
        body, stage = call.encode(), Stage.UNSENT
        try:
            frames.check_length(body, connection.frame_limit)
            deadline = call.begin(time.monotonic())
            _left(deadline)
            stage = Stage.SENT
            return connection.request(call, body, deadline)
        except (Failure, OSError) as cause:
            return _lost(cause, stage)

    def _reply(self, connection: Connection, call: Call, deadline: float) -> Frame | Lost | Pending:
        until = deadline if call.pending_after is None else call.began + call.pending_after
        try:
            frame = connection.reply(min(until, deadline))
        except BaseException as cause:
            if isinstance(cause, TimeoutError) and until < deadline:
                return _in_background(call, lambda: self._reply(connection, call, deadline))
            # After a timeout or an interrupt a reply may still come, and no other call may see it.
            connection.close()
            if isinstance(cause, Failure | OSError):
                return _lost(cause, Stage.SENT)
            raise
        self._give_back(call.endpoint, connection)
        return frame

    def _connect(self, call: Call) -> Connection:
        settings = self._exchange.settings
        deadline = min(call.deadline, time.monotonic() + settings.connect_timeout)
        try:
            connection = Connection(call.endpoint, deadline)
            try:
                welcome = connection.greet(settings, self._exchange.cluster, deadline)
                self._exchange.clock.observe(welcome.time_ms)
            except BaseException:
                connection.close()
                raise
        except TimeoutError:
            raise sockets.not_welcomed() from None
        except (OSError, UnicodeError) as cause:
            raise sockets.unconnected(cause) from None
        return connection

    def _take(self, endpoint: str) -> Connection | None:
        while True:
            with self._lock:
                idle = self._idle.get(endpoint)
                connection = idle.pop() if idle else None
            if connection is None or connection.is_alive():
                return connection
            connection.close()

    def _give_back(self, endpoint: str, connection: Connection) -> None:
        with self._lock:
            if not self._is_closed and endpoint in self._exchange.health:
                self._idle.setdefault(endpoint, []).append(connection)
                return
        connection.close()

    def _retire(self, endpoint: str) -> None:
        with self._lock:
            idle = self._idle.pop(endpoint, [])
        for connection in idle:
            connection.close()
