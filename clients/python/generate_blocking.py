"""Generates the blocking client from the asyncio client; `--check` fails if it is not current."""

import subprocess
import sys
import tempfile
from pathlib import Path

import unasync

PACKAGE = Path(__file__).resolve().parent / "src/cartwheel_client"
HEADER = "# Generated from async_{name} by `scripts/python generate`. Don't edit this file.\n"
NAMES = {
    "AbstractAsyncContextManager": "AbstractContextManager",
    "AsyncBucket": "Bucket",
    "AsyncClient": "Client",
    "AsyncCounter": "Counter",
    "AsyncDataTypes": "DataTypes",
    "AsyncLock": "Lock",
    "AsyncMap": "Map",
    "AsyncSet": "Set",
    "async_data_types": "data_types",
    "async_lock": "lock",
    "asynchronous": "blocking",
    "in_task": "in_thread",
}
# The texts in which the clients differ, by generated file.
TEXTS = {
    "client.py": {
        "The asyncio client.": "The blocking client.",
        "An asyncio client, which pipelines the requests of all tasks.\n\n    ": (
            "A blocking client. "
        ),
        "A task may be cancelled at any time; a write that is cancelled may still be applied.\n": (
            "Create one for the whole process: threads and forks may share it."
        ),
        "calls in flight fail": "calls in other threads finish first",
        "`AsyncClient.": "`Client.",
        "a task keeps current for one `async with`": "a thread keeps current for one `with`",
        "an error or a cancellation": "an error",
    },
    "data_types.py": {
        "the asyncio client": "the blocking client",
        "`async with`": "`with`",
        "is cancelled, and raises `LeaseLost`": "runs on, and raises `LeaseLost` at its end",
        "in the event loop": "in another thread",
        # The operator `in` can't be awaited.
        "    def elements(": (
            "    def __contains__(self, element: T) -> bool:\n"
            "        return self.contains(element)\n\n"
            "    def elements("
        ),
    },
}


def ruff(command: str, name: str, code: str) -> str:
    words = [*command.split(), "--quiet", "--no-cache", f"--stdin-filename={PACKAGE / name}"]
    return subprocess.check_output([sys.executable, "-m", "ruff", *words], input=code, text=True)


def generate(name: str) -> str:
    source = PACKAGE / f"async_{name}"
    with tempfile.TemporaryDirectory() as folder:
        unasync.unasync_files([str(source)], [unasync.Rule(str(PACKAGE), folder, NAMES)])
        code = Path(folder, source.name).read_text()
    for old, new in TEXTS[name].items():
        if old not in code:
            sys.exit(f"{source.name} no longer has {old!r}: update TEXTS in {__file__}")
        code = code.replace(old, new)
    # These rules sort the imports, and turn loops into `yield from`.
    code = ruff("check --select=I,UP028 --fix --unsafe-fixes", name, code)
    return HEADER.format(name=name) + ruff("format", name, code)


def main() -> None:
    for name in TEXTS:
        code = generate(name)
        if "--check" not in sys.argv:
            (PACKAGE / name).write_text(code)
        elif (PACKAGE / name).read_text() != code:
            sys.exit(f"{name} differs from async_{name}: run `scripts/python generate`")


if __name__ == "__main__":
    main()
