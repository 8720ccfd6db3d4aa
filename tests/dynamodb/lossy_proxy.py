"""An HTTP proxy that passes every request on, and closes the connection in place of some replies."""

import contextlib
import http.client
import threading
from collections import Counter
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit

INVOCATION_ID = "amz-sdk-invocation-id"
# Otherwise chance would use up the attempts of a call now and then.
LOSSES_PER_CALL_MAX = 2


class LossyProxy(ThreadingHTTPServer):
    """Runs inside a `with` block. The attempts of a call go to different nodes."""

    def __init__(self, urls, strips_invocation_id=False, loses_every=10):
        super().__init__(("127.0.0.1", 0), Relay)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.nodes = [urlsplit(url).netloc for url in urls]
        self.strips_invocation_id = strips_invocation_id
        self.loses_every = loses_every
        self.losses = Counter()
        self.replies = 0
        self.lock = threading.Lock()

    def __enter__(self):
        threading.Thread(target=self.serve_forever, args=(0.05,)).start()
        return self

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def node_for(self, call):
        return self.nodes[(hash(call) + self.losses[call]) % len(self.nodes)]

    def loses_reply(self, call):
        with self.lock:
            self.replies += 1
            if self.replies % self.loses_every != 0 or self.losses[call] == LOSSES_PER_CALL_MAX:
                return False
            self.losses[call] += 1
            return True


class Relay(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self):
        call = self.headers[INVOCATION_ID]
        if self.server.strips_invocation_id:
            del self.headers[INVOCATION_ID]
        with contextlib.closing(http.client.HTTPConnection(self.server.node_for(call), timeout=60)) as node:
            node.request("POST", self.path, self.rfile.read(int(self.headers["Content-Length"])), self.headers)
            reply = node.getresponse()
            body = reply.read()
        if self.server.loses_reply(call):
            self.close_connection = True
            return
        self.send_response_only(reply.status)
        for name, value in reply.getheaders():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)
