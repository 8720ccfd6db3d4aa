"""The clock and the disk of a node, which the preloaded machine.c controls."""

import struct
import subprocess
from pathlib import Path


class Machine:
    def __init__(self, directory: Path, node: int) -> None:
        self.library = directory / "machine.so"
        self.file = directory / f"machine-{node}"

    def boot(self) -> list[str]:
        """Ends the machine's faults, and returns the environment variables of its node."""
        if not self.library.exists():
            source = Path(__file__).with_name("machine.c")
            subprocess.run(["cc", "-O2", "-shared", "-fPIC", "-o", self.library, source], check=True)
        self.file.touch()
        self.set()
        return [f"LD_PRELOAD={self.library}", f"SYSTEM_TEST_MACHINE={self.file}"]

    def set(
        self, clock_offset_s: int = 0, fails_syncs: bool = False, sync_delay_ms: int = 0, read_delay_ms: int = 0
    ) -> None:
        # In place, since the node has mapped the file.
        with self.file.open("r+b") as file:
            file.write(struct.pack("5q", clock_offset_s, fails_syncs, sync_delay_ms, read_delay_ms, 0))

    def delayed_calls(self) -> int:
        """The syncs and reads that were delayed since the last `set`."""
        return struct.unpack("5q", self.file.read_bytes())[-1]
