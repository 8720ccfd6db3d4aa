"""Model of conditional writes: run `python3 tests/properties/conditions_model.py COMMAND`.

rules [NAME...]                breadth first, all rules on
switches [RULE...]             each rule off: the shortest counterexample (add `trace` to print it)
random FIRST COUNT [WORD...]   seeded walks with larger bounds
run WORD...                    one search, such as: run lww=1 ops=put,del tries=2,1 off=FLOOR

The model has one key and three owners. docs/internals/REPLICATION.md, "Conditional writes", has the rules.
"""

import gc
import random
import sys
import time
from collections import Counter, namedtuple
from functools import lru_cache

CPU_SECONDS = 55
DEFAULTS = {
    "lww": 0,  # 1 or -1: last writer wins, and a tie goes to the later or the earlier attempt of `ops`
    "start": "value",  # value, absent or deleted
    "ops": "put,put",  # new (if absent); put, del (if the start is unchanged); next, nextdel (on any later state)
    "tries": "",  # attempts of each operation
    "by": "",  # the coordinator of each attempt; `.` is any
    "at": "",  # the stamp of each attempt; `.` is any
    "stamps": 3,
    "crashes": 0,
    "wipes": 0,
    "survive": 0,  # attempts outlive a crash of their store, as when it reopens; 2: also the loss of its data
    "recheck": 0,  # an attempt writes only if the promise is still open at the coordinator's own replica
    "ids": "all",  # all: every id stays; code: none of replaced LWW writes, none of deletes with siblings
    "overlay": 0,  # a rebuild also pulls the unsynced writes of its peers
    "full": 0,  # no steps are fused; grants, reads and acknowledgements of all three owners; spontaneous expiry
    "off": "",
}
NODES, PAIRS, SIZE = "ABC", (3, 5, 6), (0, 1, 1, 2, 1, 2, 2, 3)
MEMBERS = [[o for o in range(3) if mask >> o & 1] for mask in range(8)]
PROMISING, READING, PUTTING, RELEASING, DONE = range(5)
START = 15  # the request that made the starting state

# A record is a set of writes, as a bit mask: bit 0 is the start, and bit i+1 the write of attempt i.
# `record` is what the write was sent in; `past` (only for the checks) has the requests that it may replace.
Write = namedtuple("Write", "request deletes stamp origin context record past")
# `granted` has the owners that promised before the read; `open` has the owners at which the promise is open;
# `replied` is of the current phase.
Attempt = namedtuple("Attempt", "phase node stamp granted open replied record may_win")
State = namedtuple("State", "attempts writes disk memory floor incarnation pulls contexts won named crashes wipes")
ENDED = Attempt(DONE, 0, 0, 0, 0, 0, 0, False)


def put(items, at, item):
    return items[:at] + (item,) + items[at + 1 :]


def names(mask):
    return "".join(NODES[o] for o in MEMBERS[mask])


@lru_cache(1 << 16)
def held(writes, record):
    return [(i, w) for i, w in enumerate(writes) if record >> i & 1]


@lru_cache(1 << 16)
def repaired(writes, record):
    """Everything that late puts, read repair and anti-entropy can make of a record."""
    records = {record}
    for w in filter(None, writes):
        records |= {r | w.record for r in records}
    return sorted(records)


@lru_cache(1 << 16)
def versions(lww, writes, record):
    own = held(writes, record)
    if lww:
        return [max(own, key=lambda e: (e[1].stamp, e[1].deletes, lww * e[0]))] if own else []
    replaced = {old.request for _, w in own for _, old in held(writes, w.context)}
    return [(i, w) for i, w in own if not w.deletes and w.request not in replaced]


class Model:
    def __init__(self, words: str) -> None:
        given = dict(word.split("=") for word in words.split())
        for key, value in {**DEFAULTS, **given}.items():
            setattr(self, key, type(DEFAULTS[key])(value))
        self.ops = self.ops.split(",")
        self.off = set(filter(None, self.off.split(",")))
        assert self.off <= set(SWITCHES) | set(REDUNDANT), self.off
        tries = [int(n) for n in self.tries.split(",")] if self.tries else [1] * len(self.ops)
        self.slots = [(r, n) for r, count in enumerate(tries) for n in range(count)]
        self.fused = not (self.full or self.wipes)
        self.third = self.full or bool(self.off & {"OWN_OPEN", "IN_G"})

    def initial(self):
        record, deleted = int(self.start != "absent"), self.start == "deleted"
        first = Write(START, deleted, 2 * deleted * abs(self.lww), (0, 0), 0, 1, 0) if record else None
        none = (None,) * len(self.slots)
        contexts = tuple({"new": 0, "put": 1, "del": 1}.get(op) for op in self.ops)
        named = 3 if self.by else int(deleted)
        return State(
            none,
            (first,) + none,
            (record,) * 3,
            (record,) * 3,
            (0,) * 3,
            (0,) * 3,
            (0,) * 3,
            contexts,
            0,
            named,
            self.crashes,
            self.wipes,
        )

    def steps(self, s, actor):  # noqa: C901
        """Yields (label, state), or (label, text of a violation). The last actor makes the faults."""
        if actor == len(self.slots):
            yield from self.faults(s)
            return
        a = s.attempts[actor]
        if a is None:
            yield from self.begin(s, actor)
            return
        if a.phase == PROMISING:
            for o in MEMBERS[7 & ~a.granted]:
                yield from self.promise(s, actor, a, o)
        elif a.phase == READING:
            yield from self.read(s, actor, a)
        elif a.phase == PUTTING:
            yield from self.acknowledge(s, actor, a)
        elif a.phase == RELEASING:
            yield from self.release_singly(s, actor, a)
        if a.phase in (READING, PUTTING):
            again = a.granted & ~a.open if "PROMISE_ONCE" in self.off else 0
            for o in MEMBERS[again | (7 & ~a.granted & ~a.open if self.third else 0)]:
                t = self.grant(s, actor, a, o)
                if t:
                    yield (actor, "is granted late by", NODES[o]), t._replace(named=3)

    # The promises

    def begin(self, s, i):
        r = self.slots[i][0]
        contexts = [s.contexts[r]]
        if contexts[0] is None:  # the context of any read, even of a single owner
            contexts = [
                c
                for c in repaired(s.writes, s.writes[0] and 1 or 0)
                if any(j and not w.deletes for j, w in versions(self.lww, s.writes, c))
            ]
        fixed = self.by[i : i + 1].strip(".")
        for context in contexts:
            above = max((w.stamp for _, w in held(s.writes, context)), default=0)
            for node in [NODES.index(fixed)] if fixed else range(min(s.named + 1, 3)):
                t = s._replace(contexts=put(s.contexts, r, context), named=max(s.named, node + 1))
                for stamp in range(above + 1, self.stamps + 1) if self.lww else (0,):
                    for o in range(3) if self.at[i : i + 1] in ("", ".", str(stamp)) else ():
                        yield from self.promise(t, i, Attempt(PROMISING, node, stamp, 0, 0, 0, 0, False), o)

    def expire(self, s, j, o, rule="FLOOR"):
        b = s.attempts[j]
        floor = s.floor if rule in self.off or b.stamp <= s.floor[o] else put(s.floor, o, b.stamp)
        return s._replace(attempts=put(s.attempts, j, b._replace(open=b.open & ~(1 << o))), floor=floor)

    def grant(self, s, i, a, o):
        """The promises of other nodes expire just in time."""
        if "EXCLUSIVE" not in self.off:
            for j, b in enumerate(s.attempts):
                if b and b.open >> o & 1 and b.node != a.node:
                    s = self.expire(s, j, o)
        if self.lww and a.stamp + ("REFUSE_EQUAL" in self.off) <= s.floor[o]:
            return None
        return s._replace(attempts=put(s.attempts, i, a._replace(open=a.open | 1 << o)))

    def promise(self, s, i, a, o):
        granted = a.granted | 1 << o
        own = granted >> a.node & 1 or "OWN_GRANT" in self.off
        if o > s.named or SIZE[granted] == 2 and not own and not self.third:
            return
        t = self.grant(s, i, a._replace(granted=granted), o)
        if not t:
            return
        if o == s.named:
            t = t._replace(named=3 if o else 1)
        label = (i, "at", NODES[a.node], "stamp", a.stamp, "is granted by", NODES[o])
        if SIZE[granted] == 1 or SIZE[granted] == 2 and self.third:
            yield label, t
        if SIZE[granted] >= 2 and own:
            a = t.attempts[i]._replace(phase=READING)
            if "READ" in self.off:
                yield label, t._replace(attempts=put(t.attempts, i, a._replace(replied=7)))
            elif self.fused:
                for p in MEMBERS[7 & ~(1 << a.node)]:
                    b = a._replace(replied=7, record=t.disk[p])
                    yield label + ("and reads", NODES[p]), t._replace(attempts=put(t.attempts, i, b))
            else:
                yield label, t._replace(attempts=put(t.attempts, i, a))

    # The read, the check and the write

    def serves(self, s, o):
        return not s.pulls[o] or "REBUILD" in self.off

    def read(self, s, i, a):
        if SIZE[a.replied | self.serves(s, a.node) << a.node] >= 2:
            yield from self.apply(s, i, a)
            if not self.full:
                return
        for o in MEMBERS[7 & ~a.replied & ~(1 << a.node)]:
            if self.serves(s, o):
                b = a._replace(replied=a.replied | 1 << o, record=a.record | s.disk[o])
                yield (i, "reads", NODES[o]), s._replace(attempts=put(s.attempts, i, b))

    def apply(self, s, i, a):  # noqa: C901
        """An attempt that ends with nothing written has no successor: it is as if it had never begun."""
        (r, number), off, lww = self.slots[i], self.off, self.lww
        op, context = self.ops[r], s.contexts[r]
        if self.recheck and not a.open >> a.node & 1:
            return
        local = s.disk[a.node] if "LOCAL_ATOMIC" in off else s.memory[a.node]
        for record in repaired(s.writes, a.record | local):
            own, current = held(s.writes, record), versions(lww, s.writes, record)
            values = [(j, w) for j, w in current if not w.deletes]
            top = current[0][1].stamp if lww and current else 0
            known = own if self.ids == "all" else current if lww else [e for e in own if not e[1].deletes]
            if any(w.request == r for _, w in known):
                origins = {w.origin for j, w in own if not context >> j & 1}
                alone = {w.request for _, w in current} == {r}
                by_origin = (len(origins) <= 1 or "ONE_ORIGIN" in off) and (not lww or "LWW_CURRENT" in off)
                by_value = alone and (op == "new" or lww or "ONLY_IF_ABSENT" in off)
                if not (by_origin or by_value):
                    continue
                if lww and alone and a.stamp > top and "REWRITE" not in off:
                    yield self.send(s, i, a, record, "rewrites", (a.stamp, current[0][1].past))
                elif "REPLICATE_AGAIN" in off:
                    yield (i, "finds its id, and wins at once"), s._replace(won=s.won | 1 << r)
                else:
                    yield self.send(s, i, a, record, "finds its id in", None)
                continue
            if op == "new":
                holds, past = not values, 0
                for _, w in current if lww else own:
                    past |= (w.past | 1 << w.request) * w.deletes
            else:
                covered = {w.request for j, w in values if context >> j & 1}
                holds = values and all(w.request in covered for _, w in values)
                past = sum({1 << w.request for _, w in held(s.writes, context)})
            if not holds:
                retried = any(b and q == r and n > number for b, (q, n) in zip(s.attempts, self.slots, strict=True))
                told = (not number or "MARK" in off) and (not retried or "IGNORE_LATE" in off)
                if told and any(w and w.request == r for w in s.writes):
                    yield (i, "is told: lost"), "(b) a loser has written"
                continue
            if lww and a.stamp <= top and "ABOVE_RECORD" not in off:
                continue
            stamps = range(a.stamp, self.stamps + 1) if lww and "EXACT_STAMP" in off else (a.stamp,)
            if "DELETE_STAMP" in off and op.endswith("del"):
                stamps = (max(w.stamp for _, w in held(s.writes, context)),)
            for stamp in stamps:
                yield self.send(s, i, a, record, "writes on", (stamp, past), stamp >= top or "OUTRANKED" in off)

    def send(self, s, i, a, record, verb, new, may_win=True):
        """Only the sent record can outrank the write: a greater stamp elsewhere would merely prevent a win."""
        r, writes = self.slots[i][0], s.writes
        label = (i, verb, [self.name(j - 1) for j, _ in held(writes, record)])
        if new:
            record |= s.contexts[r] | 2 << i
            origin = (a.node, 0 if "NEW_ORIGIN" in self.off else s.incarnation[a.node])
            write = Write(r, self.ops[r].endswith("del"), new[0], origin, s.contexts[r], record, new[1])
            writes = put(writes, i + 1, write)
        b = a._replace(phase=PUTTING, replied=0, record=record, may_win=may_win)
        memory = put(s.memory, a.node, s.memory[a.node] | record)
        return label, s._replace(attempts=put(s.attempts, i, b), writes=writes, memory=memory)

    # The acknowledgements and the release

    def acknowledge(self, s, i, a):
        needed = 1 if "PUT_MAJORITY" in self.off else 2
        if "KEEP_PROMISE" in self.off:
            yield (i, "gives up and releases"), s._replace(attempts=put(s.attempts, i, ENDED))
        for owners in PAIRS if self.fused and needed == 2 else [1 << o for o in MEMBERS[7 & ~a.replied]]:
            disk, memory = (
                tuple(r | a.record * (owners >> o & 1) for o, r in enumerate(x)) for x in (s.disk, s.memory)
            )
            b = a._replace(replied=a.replied | owners)
            t, label = s._replace(disk=disk, memory=memory, named=3), (i, "is acknowledged by", names(owners))
            if SIZE[b.replied] < (3 if self.full else needed):
                yield label, t._replace(attempts=put(t.attempts, i, b))
            if SIZE[b.replied] < needed:
                continue
            counted = (7 if "IN_G" in self.off else b.granted) & (7 if "HOLDERS" in self.off else b.replied)
            if self.full:
                b = b._replace(phase=RELEASING, granted=counted, replied=0, record=0)
                yield label, t._replace(attempts=put(t.attempts, i, b))
            else:
                for o in MEMBERS[b.open]:
                    t = self.expire(t, i, o, "RELEASE_FLOOR")
                t = t._replace(attempts=put(t.attempts, i, ENDED))
                yield self.answer(
                    t, i, b, counted & (7 if "STILL_OPEN" in self.off else b.open), label + ("and releases",)
                )

    def release_singly(self, s, i, a):
        for o in MEMBERS[a.open]:
            b = a._replace(open=a.open & ~(1 << o), replied=a.replied | 1 << o)
            t = self.expire(s, i, o, "RELEASE_FLOOR")._replace(attempts=put(s.attempts, i, b))
            yield self.answer(t, i, b, b.granted & b.replied, (i, "releases at", NODES[o]))

    def answer(self, s, i, a, still_open, label):
        if a.may_win and SIZE[still_open] >= 2 and (still_open >> a.node & 1 or "OWN_OPEN" in self.off):
            return label + ("WON",), s._replace(won=s.won | 1 << self.slots[i][0])
        return label, s

    def faults(self, s):
        for o in range(min(s.named + 1, 3)):
            if s.crashes:
                yield (None, NODES[o], "restarts"), self.restart(s, o, self.survive)._replace(crashes=s.crashes - 1)
            if s.wipes and not any(s.pulls):
                t = self.restart(s._replace(disk=put(s.disk, o, 0)), o, self.survive == 2)
                yield (
                    (None, NODES[o], "loses its disk"),
                    t._replace(wipes=s.wipes - 1, pulls=put(s.pulls, o, 7 & ~(1 << o))),
                )
            for p in MEMBERS[s.pulls[o]]:
                pulled = (s.memory if self.overlay else s.disk)[p]
                yield (
                    (None, NODES[o], "pulls from", NODES[p]),
                    s._replace(
                        disk=put(s.disk, o, s.disk[o] | pulled),
                        memory=put(s.memory, o, s.memory[o] | pulled),
                        pulls=put(s.pulls, o, s.pulls[o] & ~(1 << p)),
                        named=3,
                    ),
                )
            if self.full:
                for j, b in enumerate(s.attempts):
                    if b and b.open >> o & 1:
                        yield (j, "expires at", NODES[o]), self.expire(s, j, o)

    def restart(self, s, o, survive):
        for j, b in enumerate(s.attempts):
            if b and b.open >> o & 1:
                s = self.expire(s, j, o, "RESTART_FLOOR")
        attempts = tuple(
            (ENDED._replace(node=o, stamp=b.stamp, open=b.open) if b.open else ENDED)
            if b and b.node == o and not survive
            else b
            for b in s.attempts
        )
        return s._replace(
            attempts=attempts,
            memory=put(s.memory, o, s.disk[o]),
            named=max(s.named, o + 1),
            incarnation=put(s.incarnation, o, s.incarnation[o] + 1),
        )

    # The properties

    def check(self, s):
        return s.won and self.verdict(s.won, s.writes, s.contexts, s.disk, s.pulls)

    @lru_cache(1 << 16)  # noqa: B019 (the cache is bounded)
    def verdict(self, won, writes, contexts, disk, pulls):  # noqa: C901
        winners, states = [r for r in range(len(self.ops)) if won >> r & 1], []
        for r in winners:
            if self.ops[r] != "new":
                states.append(frozenset((w.request, w.past) for _, w in versions(self.lww, writes, contexts[r])))
            elif not any(w and w.deletes and w.past >> r & 1 for w in writes):
                states.append("absent")
        if len(set(states)) < len(states):
            return "(a) two winners"
        for pair in PAIRS if self.lww else (7,):
            if self.lww and any(pulls[o] for o in MEMBERS[pair]):
                continue
            stored = 0
            for o in MEMBERS[pair]:
                stored |= disk[o]
            for record in repaired(writes, stored):
                own, current = held(writes, record), versions(self.lww, writes, record)
                for r in winners:
                    if self.lww:
                        stays = any(w.request == r or w.past >> r & 1 for _, w in current)
                    else:
                        stays = any(w.request == r for _, w in current) or any(
                            w.past >> r & 1 or w.request == r and w.deletes for _, w in own
                        )
                    if not stays:
                        return "(c) the winner is replaced, or missing from a majority"
        return None

    def name(self, i):
        return (
            "start"
            if i < 0
            else "{}{}:{}".format("XYZUVW"[self.slots[i][0]], self.slots[i][1] + 1, self.ops[self.slots[i][0]])
        )

    def show(self, labels):
        return [
            " ".join(map(str, label[1:] if label[0] is None else (self.name(label[0]),) + label[1:]))
            for label in labels
        ]


def search(words: str) -> tuple[str, int, list[str]]:
    """Returns the verdict, the number of states, and the shortest counterexample."""
    m, began = Model(words), time.process_time()
    actors, queue = range(len(m.slots) + 1), [m.initial()]
    parents = {queue[0]: None}
    for count, s in enumerate(queue):
        if count % 1024 == 0 and (time.process_time() - began > CPU_SECONDS or len(queue) > 2_500_000):
            return "UNFINISHED", len(queue), []
        for actor in actors:
            for label, t in m.steps(s, actor):
                if t in parents:
                    continue
                violation = t if isinstance(t, str) else m.check(t)
                if violation:
                    labels = [label]
                    while parents[s]:
                        labels.append(next(step for a in actors for step, u in m.steps(parents[s], a) if u == s))
                        s = parents[s]
                    return violation, len(queue), m.show(reversed(labels))
                parents[t] = s
                queue.append(t)
    return ("holds" if any(s.won for s in queue) else "NOBODY WINS"), len(queue), []


def walk(seed: int, extra: str) -> tuple[str, str, list[str]]:
    rng = random.Random(seed)
    start = rng.choice(["value", "value", "absent", "deleted"])
    racers = ["put", "del"] if start == "value" else ["new"]
    ops = rng.choices(racers, k=rng.randint(2, 3)) + rng.choices(["next", "nextdel", "new"], k=rng.randint(0, 3))
    words = (
        f"lww={rng.choice((0, 0, 1, -1))} start={start} ops={','.join(ops)} "
        f"tries={','.join(rng.choice('123') for _ in ops)} "
        f"stamps=9 crashes={rng.randint(0, 3)} wipes={rng.randint(0, 1)} survive={rng.randint(0, 1)} "
        f"full={rng.randint(0, 1)} ids={rng.choice(['all', 'code'])} {extra}"
    )
    m = Model(words)
    s, labels, actors = m.initial(), [], range(len(m.slots) + 1)
    for _ in range(60):
        actor = rng.choice(actors)
        for _ in range(1 if actor == len(m.slots) else rng.choice((1, 2, 3, 5, 12))):
            options = list(m.steps(s, actor))
            if not options:
                break
            label, s = rng.choice(options)
            labels.append(label)
            violation = s if isinstance(s, str) else m.check(s)
            if violation:
                return violation, words, m.show(labels)
    return f"{min(s.won.bit_count(), 3)} winners", words, []


SCENARIOS = {
    "three": "ops=put,put,del",
    "retry": "ops=put,del tries=2,1",
    "retry-crash": "ops=put,del tries=2,1 crashes=1 survive=1 by=A",
    "retry-absent": "start=absent ops=new,new tries=2,1",
    "follow": "ops=put,del,next",
    "follow-retry": "start=absent ops=new,new,nextdel tries=2,1,1 by=AABB",
    "wipe-crash": "ops=put,del wipes=1 crashes=1 by=AB",
    "unfused": "ops=put,del full=1 by=AB",
    "lww-crash": "lww=1 ops=put,del crashes=2 survive=1 stamps=2",
    "lww-wipe": "lww=1 ops=put,del wipes=1 stamps=2",
    "lww-recheck": "lww=1 stamps=2 wipes=1 survive=2 by=AA recheck=1",  # fails with recheck=0
    "lww-wipe-crash": "lww=1 ops=put,del wipes=1 crashes=1 survive=1 stamps=2 by=AB at=12",
    "lww-retry-wipe": "lww=1 tries=2,1 wipes=1 by=AAB at=132",
    "lww-retry": "lww=1 ops=put,del tries=2,1 by=A.B",
    "lww-retry-code": "lww=-1 ops=put,put tries=2,1 by=A.B ids=code",
    "lww-deleted": "lww=1 start=deleted ops=new,new tries=2,1 by=AAB stamps=4",
    "lww-follow": "lww=1 ops=put,del,next by=AB",
    "lww-recreate": "lww=1 start=absent ops=new,nextdel,new by=A",
}
SWITCHES = {
    "EXCLUSIVE": "ops=put,del",
    "OWN_GRANT": "lww=1 stamps=2 crashes=1",
    "PROMISE_ONCE": "ops=put,del",
    "FLOOR": "lww=1 stamps=2",
    "RESTART_FLOOR": "lww=1 stamps=2 crashes=1",
    "REFUSE_EQUAL": "lww=1 stamps=2",
    "READ": "ops=put,del",
    "LOCAL_ATOMIC": "ops=put,del",
    "EXACT_STAMP": "lww=1 stamps=3",
    "DELETE_STAMP": "lww=1 stamps=2 ops=put,del",
    "MARK": "ops=put,del tries=2,1 by=ABB",
    "IGNORE_LATE": "ops=put,del tries=2,1 by=BAB",
    "KEEP_PROMISE": "lww=1 stamps=2",
    "STILL_OPEN": "ops=put,del",
    "IN_G": "ops=put,del",
    "REWRITE": "lww=1 tries=2,1 by=AAB",
    "REPLICATE_AGAIN": "ops=put,del tries=2,1 by=AAB",
    "ONE_ORIGIN": "ops=put,del tries=2,1 by=AAB",
    "ONLY_IF_ABSENT": "ops=put,del tries=2,1 by=AAB",
    "NEW_ORIGIN": "ops=put,del tries=2,1 by=AAA crashes=1",
    "REBUILD": "ops=put,del wipes=1 by=AB",
    "HOLDERS": "ops=put,del wipes=1 by=AB",
    "RELEASE_FLOOR": "lww=1 ops=put,del wipes=1 stamps=2 by=AB",
    "ABOVE_RECORD": "lww=1 start=deleted ops=new,new",
    "LWW_CURRENT": "lww=1 ops=put,put,next tries=2,1,1 by=AACA stamps=4 at=1432",
}
# Rules that others imply: each is needed only without the rules that its words switch off.
REDUNDANT = {
    "PUT_MAJORITY": "ops=put,del off=HOLDERS",
    "OWN_OPEN": "ops=put,del crashes=1 survive=1 by=AA off=HOLDERS",
    "OUTRANKED": "lww=1 start=deleted ops=new,new stamps=3 at=13 off=ABOVE_RECORD",
}


def report(name: str, words: str, expected: str, trace: bool) -> bool:
    began = time.process_time()
    verdict, states, steps = search(words)
    print(
        f"{name}: {words}: {verdict}; {len(steps)} steps, {states} states, {time.process_time() - began:.0f} s",
        flush=True,
    )
    if trace:
        print("".join(f"  {n} {step}\n" for n, step in enumerate(steps, 1)), end="")
    return verdict.startswith(expected)


def main(command: str = "", *args: str) -> bool:
    gc.disable()
    chosen = [arg for arg in args if arg != "trace"]
    if command == "run":
        return report("run", " ".join(args), "holds", True)
    if command == "rules":
        results = [report(name, SCENARIOS[name], "holds", True) for name in chosen or SCENARIOS]
        return all(results)
    if command == "switches":
        results = []
        for rule in chosen or [*SWITCHES, *REDUNDANT]:
            words = SWITCHES.get(rule) or REDUNDANT[rule]
            base, _, also = words.partition(" off=")
            results.append(report(rule, f"{base} off={rule},{also}".rstrip(","), "(", "trace" in args))
            results.append(report("  with it", words, "holds", True))
        return all(results)
    if command == "random":
        outcomes = Counter()
        for seed in range(int(args[0]), int(args[0]) + int(args[1])):
            outcome, words, steps = walk(seed, " ".join(args[2:]))
            outcomes[outcome] += 1
            if steps and outcomes[outcome] == 1:
                print(f"seed {seed}: {words}: {outcome}", *steps, sep="\n  ")
            if time.process_time() > CPU_SECONDS:
                break
        print(outcomes.total(), "seeds:", dict(sorted(outcomes.items())))
        return not any(outcome.startswith("(") for outcome in outcomes)
    print(__doc__)
    return False


if __name__ == "__main__":
    sys.exit(not main(*sys.argv[1:]))
