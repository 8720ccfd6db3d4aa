"""The CPU, rate and latency of two builds under the same loads of `cartwheel bench`.

--limit judges the CPU of the nodes and the client together, which varies least between runs.
"""

from argparse import ArgumentTypeError
from functools import partial
from re import fullmatch

from driver.cluster import Cluster, filling_machine
from driver.loads import CLIENT_CPU, bench, shape
from driver.processes import Failure
from driver.rounds import CPU, Figures, Turns, alternate, medians, report
from driver.subject import Option, Run, Subject

ALL_CPU = "CPU µs/op of both"


def builds(run: Run) -> None:
    options = run.options
    if options.limit is not None and options.old is None:
        raise Failure("--limit needs two programs")

    def turn(cluster: Cluster, load: str) -> Figures:
        figures = bench(cluster, load, options.seconds, f"--keys={options.keys}", *options.flags.split())
        return figures | {ALL_CPU: figures[CPU] + figures[CLIENT_CPU]}

    clusters = [run.stack.enter_context(filling_machine(each, run.directory, options.nodes)) for each in run.builds()]
    turns: Turns = {}
    for load in options.loads:
        for cluster in clusters:
            turns[shape(load), cluster.build.name] = partial(turn, cluster, load)
    outcomes = alternate(turns, options.rounds)
    report(outcomes)
    if options.limit is None:
        return
    for load in map(shape, options.loads):
        old, new = (medians(outcomes[load, side])[ALL_CPU] for side in ("old", "new"))
        if new > old * options.limit:
            raise Failure(f"{load} takes {new:.5g} µs, which is over {options.limit} times {old:.5g} µs")


def loads(text: str) -> list[str]:
    found = [load.strip() for load in text.split(",")]
    for load in found:
        if not fullmatch(r"\S+ +\d+ +\d+", load):
            raise ArgumentTypeError(f"`{load}` is no load: give a workload, the connections and the depth")
    return found


SUBJECT = Subject(
    [builds],
    [
        Option("loads", "put 6 64,get 6 64,put 50 1,get 50 1", "workload, connections and depth of each load", loads),
        Option("flags", "", "further flags of `cartwheel bench`, as in --flags='--direct --value-size=1000'", str),
        Option("nodes", 3, "size of each cluster"),
        Option("limit", None, "fail if PROGRAM takes over this many times the CPU of OLD, such as 1.03", float),
    ],
    rounds=5,
    seconds=4,
    keys=100_000,
    takes_old_build=True,
)
