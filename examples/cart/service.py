"""The shopping cart of the Dynamo paper as a web service."""

import argparse
import contextlib
import json
import os
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from cart import CODEC, Cart, merge
from cartwheel_client import Client, Error, InvalidRequest, OutcomeUnknown, Unavailable

ITEM_BYTES_MAX = 200


class CartService(ThreadingHTTPServer):
    def __init__(self, port: int, client: Client) -> None:
        super().__init__(("127.0.0.1", port), Handler)
        self.carts = client.bucket("default", codec=CODEC)

    def show(self, name: str) -> Cart:
        return merge(self.carts.get(f"carts/{name}", notfound_ok=True).values)

    def apply(self, name: str, change: Cart) -> Cart:
        """A change is a small cart that is merged in, so applying it twice does no harm."""
        # With `notfound_ok`, a cart whose owners are all unreachable starts empty. That version
        # and the unreachable one become siblings later, and the next read merges them.
        updated = self.carts.update(
            f"carts/{name}",
            lambda cart: merge([cart or Cart(), change]),
            resolve=merge,
            notfound_ok=True,
        )
        return updated.value


class Handler(BaseHTTPRequestHandler):
    server: CartService

    def do_GET(self) -> None:
        try:
            self._reply(HTTPStatus.OK, self._route().lines)
        except LookupError:
            self._reply(HTTPStatus.NOT_FOUND, {"error": "no such route"})
        except (ValueError, InvalidRequest) as error:
            self._reply(HTTPStatus.BAD_REQUEST, {"error": str(error)})
        except (OutcomeUnknown, Unavailable) as error:
            # Every request is idempotent, so the browser may repeat it in both cases.
            self._reply(HTTPStatus.SERVICE_UNAVAILABLE, {"error": str(error)})
        except Error as error:
            self._reply(HTTPStatus.INTERNAL_SERVER_ERROR, {"error": str(error)})

    do_PUT = do_DELETE = do_GET

    def _route(self) -> Cart:
        match [self.command, *self.path.strip("/").split("/")]:
            case ["GET", "carts", name]:
                return self.server.show(name)
            case ["PUT", "carts", name, line]:
                return self.server.apply(name, Cart(lines={line: self._item()}))
            case ["DELETE", "carts", name, line]:
                return self.server.apply(name, Cart(removed=frozenset([line])))
        raise LookupError

    def _item(self) -> str:
        length = int(self.headers.get("Content-Length", 0))
        if not 0 < length <= ITEM_BYTES_MAX:
            raise ValueError(f"the body must name an item in 1 to {ITEM_BYTES_MAX} bytes")
        body = self.rfile.read(length)
        if len(body) < length:
            raise ValueError("the body is incomplete")
        return body.decode()

    def _reply(self, status: HTTPStatus, body: object) -> None:
        data = json.dumps(body).encode() + b"\n"
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(data)))
        if status is HTTPStatus.SERVICE_UNAVAILABLE:
            self.send_header("Retry-After", "1")
        self.end_headers()
        self.wfile.write(data)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--port", type=int, default=8000)
    parser.add_argument(
        "--endpoints", default=os.environ.get("CARTWHEEL_ENDPOINTS", "127.0.0.1:7400")
    )
    arguments = parser.parse_args()
    # Long enough for the nodes to notice a network partition and turn to fallbacks.
    client = Client(arguments.endpoints, timeout=15, retries=10)
    with client, CartService(arguments.port, client) as service:
        print(f"http://127.0.0.1:{service.server_port}", flush=True)
        with contextlib.suppress(KeyboardInterrupt):
            service.serve_forever()


if __name__ == "__main__":
    main()
