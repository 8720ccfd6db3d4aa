#!/bin/sh
# Valkey 9.1.0: a client that waits alone in WAITAOF for a replica waits about a second for each write.
#
# One would expect: with `appendfsync always` on both servers, `WAITAOF 1 1 0` takes a round trip and a sync.
#
# What happens: `WAIT 1 0` after a write returns within milliseconds, and `WAITAOF 1 1 0` after about a second, although
# the servers are idle.
#
# Why it matters: we compare Cartwheel with Valkey at equal durability. A benchmark that sends one WAITAOF for each
# batch of writes measures this wait, and not what Valkey can do.
#
# Needs Linux, Python 3 and micromamba. Exits with 1 if the behaviour has changed.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
micromamba create --yes --quiet --prefix "$folder/packages" \
    --override-channels --channel conda-forge valkey-server=9.1.0 >install.log 2>&1 || { cat install.log; exit 1; }
PATH=$folder/packages/bin:$PATH
valkey-server --version

python3 - <<'PYTHON'
import os, socket, statistics, subprocess, time


def start(name, *flags):
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    os.mkdir(name)
    flags = ["--bind", "127.0.0.1", "--port", str(port), "--appendonly", "yes", "--appendfsync", "always", *flags]
    return subprocess.Popen(["valkey-server", *flags], cwd=name, stdout=subprocess.DEVNULL), port


def after_a_write(command, reply_lines):
    began = time.monotonic()
    client.sendall(b"SET key value\r\n" + command + b"\r\n")
    reply = [replies.readline() for _ in range(1 + reply_lines)]
    assert reply[-1] == b":1\r\n", reply
    return 1000 * (time.monotonic() - began)


primary, port = start("primary", "--repl-diskless-sync-delay", "0")
replica, _ = start("replica", "--replicaof", "127.0.0.1", str(port))
try:
    time.sleep(4)
    client = socket.create_connection(("127.0.0.1", port), timeout=30)
    replies = client.makefile("rb")
    wait = statistics.median(after_a_write(b"WAIT 1 0", 1) for _ in range(7))
    waitaof = statistics.median(after_a_write(b"WAITAOF 1 1 0", 3) for _ in range(7))
finally:
    for server in (replica, primary):
        server.kill()
        server.wait()
print(f"median of a write and WAIT: {wait:.1f} ms; of a write and WAITAOF: {waitaof:.1f} ms")
raise SystemExit(not (wait < 100 and waitaof > 500))
PYTHON
