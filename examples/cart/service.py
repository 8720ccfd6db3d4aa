"""The shopping cart of the Dynamo paper as a web service."""

import argparse
import contextlib
import json
import os
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import unquote

from cartwheel_client import Client, Error, InvalidRequest, OutcomeUnknown, SetFull, Unavailable

QUANTITY_MAX = 999


class CartService(ThreadingHTTPServer):
    def __init__(self, port: int, client: Client) -> None:
        super().__init__(("127.0.0.1", port), Handler)
        # A cart is a map with a counter for each item. One node is enough to read and change it.
        self.carts = client.create_bucket("carts", type="map", r=1, w=1)


class Handler(BaseHTTPRequestHandler):
    server: CartService

    def do_GET(self) -> None:
        try:
            self._reply(HTTPStatus.OK, self._route())
        except LookupError:
            self._reply(HTTPStatus.NOT_FOUND, {"error": "no such route"})
        except (ValueError, InvalidRequest, SetFull) as error:
            self._reply(HTTPStatus.BAD_REQUEST, {"error": str(error)})
        except OutcomeUnknown as error:
            # A repeated addition could count twice, so the customer has to look at the cart.
            self._reply(HTTPStatus.GATEWAY_TIMEOUT, {"error": str(error)})
        except Unavailable as error:
            self._reply(HTTPStatus.SERVICE_UNAVAILABLE, {"error": str(error)})
        except Error as error:
            self._reply(HTTPStatus.INTERNAL_SERVER_ERROR, {"error": str(error)})

    do_POST = do_DELETE = do_GET

    def _route(self) -> object:
        carts = self.server.carts
        match [self.command, *map(unquote, self.path.strip("/").split("/"))]:
            case ["GET", "carts", name]:
                # With `notfound_ok`, a cart whose owners are all unreachable looks empty.
                return carts.map(name).get(notfound_ok=True)
            case ["POST", "carts", name, item]:
                return {item: carts.map(name).increment(item, self._quantity())}
            case ["DELETE", "carts", name, item]:
                return {"removed": carts.map(name).remove(item)}
        raise LookupError

    def _quantity(self) -> int:
        length = int(self.headers.get("Content-Length", 0))
        body = self.rfile.read(length) if 0 < length <= len(str(QUANTITY_MAX)) else b""
        if len(body) != length or not body.isdigit() or not 0 < int(body) <= QUANTITY_MAX:
            raise ValueError(f"the body must be a quantity from 1 to {QUANTITY_MAX}")
        return int(body)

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
