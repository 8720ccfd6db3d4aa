"""A proxy for clients that breaks each connection after some bytes of replies."""

import select
import socket
import socketserver
from contextlib import suppress
from threading import Thread

from cartwheel_client._core.settings import address


class BreakingLink(socketserver.ThreadingTCPServer):
    daemon_threads = True

    def __init__(self, target: str, reply_bytes: int) -> None:
        super().__init__(("127.0.0.1", 0), socketserver.BaseRequestHandler)
        self.target, self.endpoint, self.cuts = target, f"127.0.0.1:{self.server_address[1]}", 0
        self.reply_bytes = reply_bytes
        Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, client: socket.socket, _: object) -> None:
        left = self.reply_bytes
        with suppress(OSError), socket.create_connection(address(self.target)) as node:
            while left:
                source = select.select([node, client], [], [])[0][0]
                if not (data := source.recv(left)):
                    return
                (client if source is node else node).sendall(data)
                left -= len(data) if source is node else 0
            self.cuts += 1
