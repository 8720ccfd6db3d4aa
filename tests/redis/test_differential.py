"""Random commands on Cartwheel and on Valkey 9.1. REDIS_COMMANDS sets their number, and REDIS_SEED their seed."""

import os
import re
import shutil
import subprocess
import time

import pytest

from commands import BY_CHANCE, LOADS, Commands, unwrapped
from lua import FIXED, Lua
from wire import Aggregate, Error, eventually

COUNT = int(os.environ.get("REDIS_COMMANDS", "20000"))
SEED = os.environ.get("REDIS_SEED", "1")
PIPELINE = 500
UNORDERED = {"HGETALL", "HKEYS", "HVALS", "SMEMBERS", "SUNION", "SINTER", "SDIFF", *BY_CHANCE}
UNITS_PER_SECOND = {"TTL": 1, "EXPIRETIME": 1, "PTTL": 1000, "PEXPIRETIME": 1000}
KEY = re.compile(r"\S+:(\d+|made)")
TOO_LONG = "ERR string exceeds maximum allowed size"


@pytest.fixture
def valkey(tmp_path_factory, dial):
    if not shutil.which("valkey-server") or b" v=9.1." not in subprocess.check_output(["valkey-server", "-v"]):
        pytest.skip("valkey-server 9.1 is not installed")
    folder = tmp_path_factory.mktemp("valkey")
    (log := folder / "log").touch()
    # Valkey scans a small hash in one page, and its Lua compares strings by the locale.
    options = "--port 0 --unixsocket socket --logfile log --hash-max-listpack-value 10000 --locale-collate C"
    with subprocess.Popen(["valkey-server", *options.split(), "--save", ""], cwd=folder) as server:
        try:
            eventually(lambda: "Ready to accept" in log.read_text())
            yield dial(folder / "socket")
        finally:
            server.kill()


def typed(reply):
    return (reply.mark, [*map(typed, reply)]) if isinstance(reply, Aggregate) else (type(reply), reply)


def canonical(command, reply):
    """Drops the order of fields and members, and the limit of a string."""
    name, cursor = command[0], None
    if isinstance(reply, Error) and reply.startswith(TOO_LONG):
        return TOO_LONG
    if name not in UNORDERED or not isinstance(reply, Aggregate):
        return typed(reply)
    if name.endswith("SCAN"):
        cursor, reply = reply
    has_values = name in ("HGETALL", "HSCAN", "ZSCAN") or "WITHVALUES" in command or "WITHSCORES" in command
    has_values &= "NOVALUES" not in command and "NOSCORES" not in command
    step = 2 if has_values and reply and isinstance(reply[0], bytes) else 1
    return cursor, reply.mark, sorted(reply[at : at + step] for at in range(0, len(reply), step))


def agree(command, ours, theirs, seconds):
    """A time that depends on the clock may differ by the duration of its pipeline."""
    command = unwrapped(command)
    unit = UNITS_PER_SECOND.get(command[0])
    if unit and type(ours) is type(theirs) is int and theirs > 0:
        is_absolute = command[0].endswith("TIME") and theirs >= 5 * 10**9 * unit
        return abs(ours - theirs) <= (0 if is_absolute else (seconds + 1) * unit)
    return canonical(command, ours) == canonical(command, theirs)


def exchanges(commands, our_replies, their_replies):
    """Each command with its two replies, also for the commands of a transaction."""
    queued = []
    for command, ours, theirs in zip(commands, our_replies, their_replies, strict=True):
        if command == ["EXEC"] and type(ours) is type(theirs) is Aggregate:
            yield from zip(queued, ours, theirs, strict=True)
        else:
            yield command, ours, theirs
        queued = [*queued, command] if theirs == "QUEUED" else []


def first_difference(commands, ours, theirs, began):
    all_exchanges = list(exchanges(commands, ours.pipeline(*commands), theirs.pipeline(*commands)))
    seconds = time.monotonic() - began
    for at, (command, our, their) in enumerate(all_exchanges):
        if not agree(command, our, their, seconds):
            keys = {word for word in command if KEY.fullmatch(str(word))}
            earlier = [own for own, _, _ in all_exchanges[:at] if not keys or keys & {*own}]
            return f"{command}: Cartwheel {our!r}, Valkey {their!r}, after {earlier[-8:]}"
    return None


@pytest.mark.parametrize("protocol", [2, 3])
def test_replies_and_state_are_those_of_valkey(valkey, connect, protocol):
    nodes, differences = [connect(node) for node in (1, 2, 3)], []
    for connection in (*nodes, valkey):
        connection(["HELLO", protocol])
    assert nodes[2].pipeline(*LOADS) == valkey.pipeline(*LOADS)
    for number in range(max(1, COUNT // 2 // PIPELINE)):
        commands, began = Commands(f"{SEED}:{protocol}:{number}"), time.monotonic()
        difference = first_difference(commands.pipeline(PIPELINE), nodes[number % 3], valkey, began)
        if difference := difference or first_difference(commands.reads(), nodes[(number + 1) % 3], valkey, began):
            differences.append(difference)
    if differences:
        pytest.fail("\n".join([f"{len(differences)} pipelines differ:", *differences[:40]]), pytrace=False)


def assert_same_replies(commands, ours, theirs, protocol):
    for connection in (ours, theirs):
        connection(["HELLO", protocol])
    differences = []
    for at in range(0, len(commands), 100):
        batch = commands[at : at + 100]
        for command, our, their in zip(batch, ours.pipeline(*batch), theirs.pipeline(*batch), strict=True):
            if typed(our) != typed(their):
                differences.append(f"{command}: Cartwheel {our!r}, Valkey {their!r}")
    if differences:
        shortest = sorted(set(differences), key=len)[:40]
        pytest.fail("\n".join([f"{len(differences)} replies differ:", *shortest]), pytrace=False)


@pytest.mark.parametrize("protocol", [2, 3])
def test_chosen_scripts_and_mistakes_get_the_replies_of_valkey(valkey, connect, protocol):
    assert_same_replies(FIXED, connect(), valkey, protocol)


@pytest.mark.parametrize("protocol", [2, 3])
def test_lua_values_are_converted_as_in_valkey(valkey, connect, protocol):
    lua = Lua(f"{SEED}:{protocol}")
    assert_same_replies([lua.conversion() for _ in range(COUNT // 40)], connect(), valkey, protocol)


@pytest.mark.parametrize(("topic", "share"), [("patterns", 2), ("json", 10), ("tables", 20), ("strings", 20)])
def test_a_library_of_lua_computes_as_in_valkey(valkey, connect, topic, share):
    draw = getattr(Lua(SEED), topic)
    assert_same_replies([draw() for _ in range(COUNT // share)], connect(), valkey, 2)


@pytest.mark.parametrize("plant", ["HSET {} a 2", "EXPIRE {} 2000", "PERSIST {}", "DEL {}"])
def test_a_planted_difference_of_the_state_is_found(valkey, connect, plant):
    ours, commands, began = connect(), Commands(plant.split()[0]), time.monotonic()
    key = commands.keys[0]
    assert not first_difference([["HSET", key, "a", 1], ["EXPIRE", key, 1000], *commands.reads()], ours, valkey, began)
    ours(plant.format(key))
    assert first_difference(commands.reads(), ours, valkey, began)
