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

    def set(self, clock_offset_s: int = 0, fails_syncs: bool = False) -> None:
        # In place, since the node has mapped the file.
        with self.file.open("r+b") as file:
            file.write(struct.pack("qq", clock_offset_s, fails_syncs))
