"""A proxy that loses the replies to some writes, so that applied writes are retried."""

import contextlib
import itertools
import select
import socket
import socketserver
import threading

from cartwheel_client._core import frames, messages
from cartwheel_client._core.settings import address


class LossyProxy(socketserver.ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 64

    def __init__(self, target: str) -> None:
        super().__init__(("127.0.0.1", 0), _Relay)
        self.target, self.endpoint = target, f"127.0.0.1:{self.server_address[1]}"
        self.losses = itertools.cycle([False, False, True])
        self.lost = 0
        threading.Thread(target=self.serve_forever, args=(0.005,), daemon=True).start()

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()


class _Relay(socketserver.BaseRequestHandler):
    server: LossyProxy

    def handle(self) -> None:
        reader = frames.Reader()
        with (
            contextlib.suppress(OSError),
            socket.create_connection(address(self.server.target)) as node,
        ):
            while True:
                source = select.select([node, self.request], [], [])[0][0]
                data = source.recv(65536)
                if not data or (source is node and self._loses(reader, data)):
                    return
                (self.request if source is node else node).sendall(data)

    def _loses(self, reader: frames.Reader, data: bytes) -> bool:
        kinds = {frame.kind for frame in reader.feed(data)}
        is_lost = bool(kinds & messages.WRITES) and next(self.server.losses)
        self.server.lost += is_lost
        return is_lost
