"""The blocking transport. A call has its connection to itself, so threads never share a socket."""

import contextlib
import socket
import ssl
import threading
import time
from typing import TypeVar

from .. import _fork
from .._core import frames, handshake, names
from .._core.exchange import Exchange
from .._core.settings import Settings
from .._core.steps import Call, Drained, Failure, Frame, Lost, Retire, Sleep, Stage, Steps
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
    for address in addresses[:-1]:
        with contextlib.suppress(OSError):
            return socket.create_connection(address, _left(deadline))
    return socket.create_connection(addresses[-1], _left(deadline))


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

    def call(self, call: Call, body: bytes, deadline: float) -> Frame | Lost:
        self._call_id += 1
        remaining = frames.remaining_ms(_left(deadline))
        request = frames.encode(call.kind, call.flags, self._call_id, remaining, body)
        try:
            self._send(request, deadline)
        except (ConnectionError, ssl.SSLError) as cause:
            # The end of the frame was not sent, and a node starts only complete requests.
            return Lost(sockets.broken(cause), Stage.UNSENT)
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
    """Runs requests in the calling thread, over a pool of idle connections."""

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
        answer: Frame | Lost | None = None
        while True:
            _fork.check()
            try:
                step, answer = steps.send(answer), None
            except StopIteration as end:
                result: T = end.value
                return result
            match step:
                case Call():
                    answer = self._call(step)
                case Sleep(seconds):
                    time.sleep(seconds)
                case Retire(endpoint):
                    self._retire(endpoint)

    def close(self) -> None:
        _fork.check()
        with self._lock:
            self._is_closed = True
            endpoints = list(self._idle)
        for endpoint in endpoints:
            self._retire(endpoint)

    def _call(self, call: Call) -> Frame | Lost:
        if call.deadline <= time.monotonic():
            return Lost(sockets.no_time(), Stage.UNSENT)
        try:
            connection = self._take(call.endpoint) or self._connect(call)
        except Failure as failure:
            return Lost(failure, Stage.CONNECTING)
        answer = None
        try:
            answer = self._use(connection, call)
            return answer
        finally:
            # After a timeout or an interrupt a reply may still come, and no other call may see it.
            if isinstance(answer, Frame):
                self._give_back(call.endpoint, connection)
            else:
                connection.close()

    def _use(self, connection: Connection, call: Call) -> Frame | Lost:
        body, stage = call.encode(), Stage.UNSENT
        try:
            frames.check_length(body, connection.frame_limit)
            deadline = call.begin(time.monotonic())
            _left(deadline)
            stage = Stage.SENT
            return connection.call(call, body, deadline)
        except Drained as failure:
            return Lost(failure, Stage.CONNECTING)
        except Failure as failure:
            return Lost(failure, stage)
        except TimeoutError:
            return Lost(sockets.no_reply() if stage is Stage.SENT else sockets.no_time(), stage)
        except OSError as cause:
            return Lost(sockets.broken(cause), stage)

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
