"""Model of tombstone GC beside a bulk load: run `python3 tests/properties/loads_model.py`.

It searches all executions of one slice with three owners, and a load of two records. The owners learn of the load and
of its commit at any time, and a record may arrive at any time, also after the commit. docs/internals/BACKUP.md, "Bulk
loads", has the rules. Generations of origins, fallbacks and lost disks are not modelled.
"""

import sys
from collections import deque, namedtuple

RECORDS, OWNERS, QUORUM = range(2), range(3), 2
UNKNOWN, LOADING, COMMITTED = range(3)

# `pulled` is None unless the owner is closing the origin: then it has the owners with which it has exchanged since.
Owner = namedtuple("Owner", "metadata records pulled is_closed")
State = namedtuple("State", "owners acknowledgements is_committed")


def changed(state, place, **fields):
    owners = list(state.owners)
    owners[place] = owners[place]._replace(**fields)
    return state._replace(owners=tuple(owners))


def exchange(state, place, peer):
    """A clock that covers the origin makes every record obsolete that its owner lacks."""
    own, other = state.owners[place], state.owners[peer]
    records = own.records if own.is_closed else own.records | other.records
    if other.is_closed:
        records &= other.records
    pulled = None if own.pulled is None else own.pulled | {peer}
    return changed(state, place, records=records, pulled=pulled, is_closed=own.is_closed or other.is_closed)


def steps_of_owner(state, place, keeps_open):
    own = state.owners[place]
    if own.metadata < (COMMITTED if state.is_committed else LOADING):
        yield "learns", changed(state, place, metadata=own.metadata + 1)
    if own.metadata == UNKNOWN:
        return
    for record in RECORDS:
        if own.metadata == LOADING:
            stored = changed(state, place, records=own.records if own.is_closed else own.records | {record})
            yield f"takes {record}", stored._replace(acknowledgements=state.acknowledgements | {(record, place)})
    for peer in OWNERS:
        if peer != place:
            yield f"pulls from {peer}", exchange(state, place, peer)
    if own.pulled is None and own.records and not (keeps_open and own.metadata == LOADING):
        yield "begins to close", changed(state, place, pulled=frozenset())
    if own.pulled is not None and len(own.pulled) == len(OWNERS) - 1:
        yield "closes", changed(state, place, is_closed=True)


def steps(state, keeps_open):
    counts = [sum((record, place) in state.acknowledgements for place in OWNERS) for record in RECORDS]
    if min(counts) >= QUORUM:
        yield "the load commits", state._replace(is_committed=True)
    for place in OWNERS:
        for name, after in steps_of_owner(state, place, keeps_open):
            yield f"{place} {name}", after


def search(keeps_open):
    """The number of states, and the shortest execution after which no quorum has a record of a committed load."""
    start = State((Owner(UNKNOWN, frozenset(), None, False),) * len(OWNERS), frozenset(), False)
    paths, queue = {start: ()}, deque([start])
    while queue:
        state = queue.popleft()
        copies = [sum(record in owner.records for owner in state.owners) for record in RECORDS]
        if state.is_committed and min(copies) < QUORUM:
            return len(paths), paths[state]
        for name, after in steps(state, keeps_open):
            if after not in paths:
                paths[after] = (*paths[state], name)
                queue.append(after)
    return len(paths), None


if __name__ == "__main__":
    (states, loss), (_, loss_without) = search(keeps_open=True), search(keeps_open=False)
    print(f"with the rule: {states} states, {loss or 'no loss'}")
    print(f"without the rule: {loss_without or 'no loss'}")
    sys.exit(loss is not None or loss_without is None)
