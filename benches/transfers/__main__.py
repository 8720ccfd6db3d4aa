"""Measures how fast two builds move data, with real processes on this machine.

The exit code is 1 if a scenario gave no figure; a missed target only shows in the table.
"""

import os
import shutil
import signal
import sys
from argparse import ArgumentParser, ArgumentTypeError, Namespace
from pathlib import Path

from . import chart, large_puts, report, scenarios, valkey
from .cluster import Build
from .data import Data
from .processes import scratch
from .results import Results, note
from .scenarios import reported

SCENARIOS = ("join", "loaded", "rebuild", "backup", "large", "valkey")


def program(text: str) -> Path:
    if not (os.path.isfile(text) and os.access(text, os.X_OK)):
        raise ArgumentTypeError(f"{text} is no program")
    return Path(text).resolve()


def positive(text: str) -> int:
    if int(text) <= 0:
        raise ArgumentTypeError(f"{text} is not above 0")
    return int(text)


def chosen(text: str) -> list[str]:
    names = text.split(",")
    if not set(names) <= set(SCENARIOS):
        raise ArgumentTypeError(f"choose from {','.join(SCENARIOS)}")
    return names


def parse() -> Namespace:
    parser = ArgumentParser("scripts/compare-transfers", description=__doc__)
    add = parser.add_argument
    add("old", metavar="OLD", type=program, help="the program to compare with")
    add("new", metavar="NEW", type=program, help="the program that has to meet the targets")
    add("--only", type=chosen, default=SCENARIOS, help=f"some of {','.join(SCENARIOS)}")
    for flag, default, meaning in [
        ("--megabytes", 1000, "keys and values on each of three nodes"),
        ("--old-megabytes", None, "the same for OLD, if it is to have less"),
        ("--value-bytes", 1000, "size of a value"),
        ("--window", 25, "seconds after which a transfer is judged by the records so far"),
        ("--timeout", 180, "seconds for a backup, or for a join that later scenarios wait for"),
        ("--put-seconds", 8, "length of each of a build's two turns of large puts"),
    ]:
        described = f"{meaning} (default: {default})" if default else meaning
        add(flag, type=positive, default=default, metavar="N", help=described)
    add("--valkey", metavar="PROGRAM", help="default: valkey-server or redis-server in PATH")
    data = Path(__file__).resolve().parents[2] / "data"
    add("--directory", type=Path, default=data, help="where the stores are (default: data/)")
    add("--json", type=Path, metavar="FILE", help="write all figures")
    add("--chart", type=Path, metavar="FILE.svg", help="draw a bar chart")
    return parser.parse_args()


def replicate(options: Namespace, data: Data, parent: Path, results: Results) -> None:
    server = options.valkey or shutil.which("valkey-server") or shutil.which("redis-server")
    if not server:
        note("SKIPPED valkey: neither valkey-server nor redis-server is in PATH")
        return
    with reported(results, "valkey"):
        results.add("join", "valkey", valkey.new_replica(server, data, parent, options.timeout))


def measure(options: Namespace, parent: Path, results: Results) -> None:
    old, new = Build("old", options.old), Build("new", options.new)
    data = Data(options.megabytes, options.value_bytes)
    old_data = Data(options.old_megabytes or options.megabytes, options.value_bytes)
    scenarios.run(new, data, options, parent, results)
    scenarios.run(old, old_data, options, parent, results)
    if "valkey" in options.only:
        replicate(options, data, parent, results)
    if "large" in options.only:
        with reported(results, "large"):
            large_puts.compare(old, new, options.put_seconds, parent, results)


def publish(options: Namespace, results: Results) -> None:
    note(report.as_markdown(results, options.value_bytes))
    if options.json:
        options.json.write_text(report.as_json(results, options.value_bytes))
    if options.chart and results.rows():
        options.chart.write_text(chart.as_svg(results))


def main() -> int:
    options, results = parse(), Results()
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    options.directory.mkdir(parents=True, exist_ok=True)
    note(f"old is {options.old}, new is {options.new}; values of {options.value_bytes} bytes")
    try:
        with scratch(options.directory.resolve(), "transfers") as parent:
            measure(options, parent, results)
    except KeyboardInterrupt:
        return 130
    finally:
        # An interrupted run keeps the figures that it has.
        publish(options, results)
    return 1 if results.failures else 0


if __name__ == "__main__":
    sys.exit(main())
