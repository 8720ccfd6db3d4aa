"""What an addition costs in a small and in a large set, for one or two builds. Needs wrk.

One client of the HTTP API adds elements that the sets already have, so that their sizes stay.
"""

import json
from functools import partial

from driver.loads import wrk
from driver.processes import HTTP_OFFSET
from driver.rounds import Turns, compare
from driver.subject import Option, Run, Subject
from driver.wrk import Endpoints, Load, Request

SMALL_ELEMENTS = 10


def additions(sets: int, elements: int) -> list[Request]:
    requests = []
    for key in range(sets):
        for element in range(elements):
            path, body = f"/v1/buckets/sets/keys/{elements}-{key}", json.dumps({"add": f"element-{element:04}"})
            requests.append(Request("POST", path, {"content-type": "application/json"}, body))
    return requests


def sets(run: Run) -> None:
    options, clusters = run.options, run.clusters()
    for cluster in clusters:
        cluster.run("bucket", "create", "sets", "--type=set")
    turns: Turns = {}
    for elements in (SMALL_ELEMENTS, options.elements):
        requests = additions(options.keys, elements)
        for cluster in clusters:
            endpoints = Endpoints([cluster.ports[1] + HTTP_OFFSET])
            load = Load(run.directory, endpoints, requests)
            endpoints.send_all(requests)
            turns[f"add among {elements}", cluster.build.name] = partial(wrk, cluster, load, 1, options.seconds)
    compare(turns, options.rounds)


SUBJECT = Subject(
    [sets], [Option("elements", 900, "size of a large set")], rounds=3, seconds=2, keys=20, takes_old_build=True
)
