"""The files of deploy/proxies, in real proxies in front of three nodes."""

import contextlib
import gzip
import http.client
import http.server
import json
import ssl
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest

from documents import OPERATIONS
from machines import HTTP, eventually
from proxies import LOGIN, PASSWORD, PROXIES, USER, Proxy

NODES = (1, 2, 3)
JSON = {"Content-Type": "application/json"}
INCREMENT = ("POST", "hits", "page", b'{"increment": 1}', JSON)


@pytest.fixture(scope="module", params=PROXIES)
def proxy(request, new_site):
    with new_site() as site:
        site.create_cluster()
        site.run(f"echo '{PASSWORD}' | cartwheel user add {USER} --role write")
        site.run("cartwheel bucket create hits --type counter")
        site.run("cartwheel bucket create news --feed")
        site.run("cartwheel bucket create large --value-len-max 8388608")
        for node in NODES:
            curl = f"curl -fsS --cacert ca/ca.crt -u '{USER}:{PASSWORD}' https://db-{node}:7402/v1/buckets/large/keys"
            eventually(lambda curl=curl: site.run(curl))
        with Proxy(request.param, site).running() as proxy:
            yield proxy


@pytest.fixture
def client(proxy):
    with proxy.connect() as connection:
        eventually(connection.assert_served)
        yield connection


def increment_until(proxy, stop):
    outcomes = Counter()
    with proxy.connect() as connection:
        # The pause leaves the machine to the other tests.
        while not stop.wait(0.005):
            try:
                response = connection.ask(*INCREMENT)
                outcomes[response.status, b"" if response.status == 200 else response.body] += 1
            except (OSError, http.client.HTTPException) as error:
                outcomes[None, repr(error)] += 1
                connection.close()
    return outcomes


def test_a_rolling_restart_fails_no_increment_and_counts_each_once(proxy):
    site, stop = proxy.site, threading.Event()
    before = site.pids()
    with ThreadPoolExecutor(4) as pool:
        clients = [pool.submit(increment_until, proxy, stop) for _ in range(4)]
        try:
            eventually(lambda: site.run("cartwheel get hits page"))
            site.follow(OPERATIONS, "rolling-restart")
            site.await_health()
        finally:
            stop.set()
    outcomes = sum((client.result() for client in clients), Counter())
    total = int(eventually(lambda: site.run("cartwheel get hits page -r all")))
    print(f"{proxy.name}: {outcomes.total()} increments, total {total}")
    assert not set(before) & set(site.pids())
    assert outcomes == {(200, b""): total}


@pytest.mark.parametrize(("encoded", "key"), [("a%2F%2Fb", "a//b"), ("a%2F..%2Fb%20%2541%3F", "a/../b %41?")])
def test_a_key_reaches_the_node_unchanged(proxy, client, encoded, key):
    assert client.ask("PUT", "default", encoded, b"milk").status == 204
    assert eventually(lambda: proxy.site.run(f"cartwheel get default '{key}'")) == "milk"


def test_the_largest_value_passes(client):
    value = bytes(range(256)) * (32 * 1024)
    assert client.ask("PUT", "large", "film", value).status == 204
    assert client.ask("GET", "large", "film").body == value


def test_the_origin_of_the_proxy_is_not_foreign(client):
    own, foreign = ({"Origin": f"https://{host}:{client.port}"} for host in (client.host, "example.com"))
    assert [client.ask("GET", "default", "greeting", headers=origin).status for origin in (own, foreign)] == [200, 403]


def test_the_etag_of_a_compressed_response_is_a_condition(client):
    value, accept = b"[" + b'"milk", ' * 500 + b'"tea"]', {"Accept-Encoding": "gzip"}
    assert client.ask("PUT", "default", "cart", value, JSON).status == 204
    read = client.ask("GET", "default", "cart", headers=accept)
    assert gzip.decompress(read.body) == value
    tag = read.headers["ETag"]
    assert tag.startswith("W/")

    def statuses():
        get = client.ask("GET", "default", "cart", headers=accept | {"If-None-Match": tag})
        return get.status, client.ask("PUT", "default", "cart", b"[]", JSON | {"If-Match": tag}).status

    assert statuses() == (304, 204)
    assert statuses() == (200, 412)


def test_the_headers_of_chained_puts_beside_a_sibling_fit_the_proxy(client):
    # Each put of the chain has seen all earlier puts but those of the other writer.
    chains = {"phone": {}, "laptop": {}}
    for number in range(160):
        for writer, context in chains.items():
            response = client.ask("PUT", "default", "chained", f"{writer} {number}".encode(), context)
            assert response.status == 204, number
            context["Cartwheel-Context"] = response.headers["Cartwheel-Context"]
    read = client.ask("GET", "default", "chained")
    assert read.status == 300
    context = {"Cartwheel-Context": read.headers["Cartwheel-Context"]}
    assert client.ask("PUT", "default", "chained", b"merged", context).status == 204
    assert client.ask("GET", "default", "chained").body == b"merged"


def next_batch(stream):
    return next(json.loads(line.removeprefix(b"data: ")) for line in stream if line.startswith(b"data: "))


def test_server_sent_events_and_a_long_poll_pass_without_buffering(proxy, client):
    with proxy.connect() as streaming, proxy.connect() as polling:
        # With rare heartbeats, a buffer of the proxy would not fill before the client's timeout.
        streaming.request("GET", "/v1/buckets/news/events?wait_ms=50000", headers=LOGIN | {"Accept-Encoding": "gzip"})
        stream = streaming.getresponse()
        assert (stream.status, stream.headers["Content-Type"]) == (200, "text/event-stream")
        while not (batch := next_batch(stream))["is_caught_up"]:
            pass
        polling.request("GET", f"/v1/buckets/news/changes?wait_ms=50000&cursor={batch['cursor']}", headers=LOGIN)
        assert client.ask("PUT", "news", "today", b"rain").status == 204
        for batch in (next_batch(stream), json.load(polling.getresponse())):
            assert [event["key"] for event in batch["events"]] == ["today"]


@contextlib.contextmanager
def crashing_node(site, node, received):
    """A server in the place of a node, which is ready, and closes the connection after it has read a POST."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200)
            self.send_header("Content-Length", "0")
            self.end_headers()

        def do_POST(self):
            received.append(self.rfile.read(int(self.headers["Content-Length"])))

    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(site.home / f"node-{node}/node.crt", site.home / f"node-{node}/node.key")
    with http.server.ThreadingHTTPServer((site.host(node), HTTP), Handler) as server:
        server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        try:
            yield
        finally:
            server.shutdown()


@pytest.mark.parametrize("name", PROXIES)
def test_an_increment_without_a_response_is_not_sent_again(site, name):
    site.run("cartwheel cluster init --tls db-1 db-2 db-3")
    received = []
    with contextlib.ExitStack() as stack:
        for node in NODES:
            stack.enter_context(crashing_node(site, node, received))
        client = stack.enter_context(stack.enter_context(Proxy(name, site).running()).connect())
        eventually(client.assert_served)
        # On a connection that has had a request, HAProxy closes the connection in place of a 502.
        client.close()
        assert client.ask(*INCREMENT).status == 502
    assert len(received) == 1
