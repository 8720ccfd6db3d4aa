"""Concurrent calls on few registers, recorded as a history."""

import random
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any

from driver.processes import require

from background import FORK, in_threads

# The checker's search doubles with each write of unknown outcome.
UNKNOWN_MAX, CALLS_MAX = 7, 2000

stop = FORK.Event()


def record_calls(new_register: Callable[[], Any], clients: list[Any], last_clients: Iterable[Any]) -> list[Any]:
    """Calls until `stop` is set. Each of the last clients then reads and increments every key."""
    registers = [new_register() for _ in range(40)]
    hot = registers[:4]

    def work(client: Any) -> None:
        while not stop.wait(random.uniform(0, 0.01)):
            slot = random.randrange(len(hot))
            # A hot key is overwritten before a loss shows, so some calls go to keys that rest during whole faults.
            register = hot[slot] if random.random() < 0.97 else random.choice(registers)
            if register.unknown < UNKNOWN_MAX and len(register.calls) < CALLS_MAX:
                register.call(client, *register.choose())
            elif register is hot[slot]:
                hot[slot] = fresh = new_register()
                registers.append(fresh)

    in_threads(work, clients)
    for client in last_clients:
        for register in registers:
            for does in ("Get", {"Add": [1, None]}):
                require(f"the key {register.key} is served again", partial(register.call, client, does), 15)
    return [call for register in registers for call in register.calls]
