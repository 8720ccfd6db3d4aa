"""DynamoDB's protocol over one connection, without an SDK's checks and retries."""

import json
import socket
import time
from urllib.parse import urlsplit

# Objects have no order, and servers that meet two mistakes report the one that they read first.
encode = json.JSONEncoder(separators=(",", ":"), sort_keys=True).encode


def sort_sets(value):
    if len(value) == 1:
        for tag in ("SS", "NS", "BS"):
            if tag in value:
                value[tag].sort()
    return value


decode = json.JSONDecoder(object_hook=sort_sets).decode


class Connection:
    def __init__(self, url):
        address = urlsplit(url)
        self.socket = socket.create_connection((address.hostname, address.port), timeout=60)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.replies = self.socket.makefile("rb")
        self.host = address.netloc

    def close(self):
        self.replies.close()
        self.socket.close()

    def __call__(self, operation, request, headers=None):
        """The reply, with sorted sets. An error has its name as "error", and its text as "message"."""
        body = encode(request)
        now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        further = "".join(f"{name}: {value}\r\n" for name, value in (headers or {}).items())
        self.socket.sendall(
            f"POST / HTTP/1.1\r\nHost: {self.host}\r\nContent-Type: application/x-amz-json-1.0\r\n"
            f"Authorization: AWS4-HMAC-SHA256 Credential=test/{now[:8]}/us-east-1/dynamodb/aws4_request, "
            f"SignedHeaders=host;x-amz-date;x-amz-target, Signature={'0' * 64}\r\nX-Amz-Date: {now}\r\n{further}"
            f"X-Amz-Target: DynamoDB_20120810.{operation}\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()
        )
        status = self.replies.readline()
        assert status, f"{self.host} has closed the connection at {operation} {body[:2000]}"
        length = 0
        while header := self.replies.readline().strip():
            if header[:15].lower() == b"content-length:":
                length = int(header[15:])
        reply = decode(self.replies.read(length).decode() or "{}") or {}
        if status[9:12] != b"200":
            reply["status"] = int(status[9:12])
            reply["error"] = reply.pop("__type").rpartition("#")[2]
            reply.setdefault("message", reply.pop("Message", ""))
        return reply


def eventually(condition, seconds=60):
    deadline = time.monotonic() + seconds
    while not (result := condition()):
        assert time.monotonic() < deadline, "the condition has not come true"
        time.sleep(0.01)
    return result
