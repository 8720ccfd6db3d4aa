use proptest::prelude::*;

use super::*;
use crate::version::Origin;

const NOW: WallTime = WallTime(1000);

/// One owner, with the dumb twin of its record: every write that it knows, and those that it knows as removed.
#[derive(Clone, Debug)]
struct Replica {
    record: Record,
    minter: Minter,
    writes: BTreeMap<RequestId, (String, FieldChange, Stamp)>,
    gone: BTreeSet<RequestId>,
}

#[derive(Clone, Debug)]
struct Minter {
    last: Dot,
    settled: History,
}

impl Owner for Minter {
    fn origin(&self) -> Origin {
        self.last.origin
    }

    fn mint(&mut self) -> Dot {
        self.last.counter += 1;
        self.last
    }

    fn is_settled(&self, dot: Dot) -> bool {
        self.settled.contains(dot)
    }
}

/// The parts of an update that tests vary.
#[derive(Clone, Default)]
struct Attempt {
    removed: Context,
    changes: Vec<(String, FieldChange)>,
    request: u128,
    repeated: bool,
    issued: Option<Issued>,
    expires_ms: u64,
    found: Record,
    fields_max: Option<usize>,
}

fn set(name: &str, value: &str) -> Vec<(String, FieldChange)> {
    vec![(name.to_owned(), FieldChange::Set(value.to_owned().into(), String::new()))]
}

fn add(name: &str, delta: i64) -> Vec<(String, FieldChange)> {
    vec![(name.to_owned(), FieldChange::Increment(delta))]
}

fn at(time_ms: u64) -> Option<Issued> {
    Some(Issued { stamp: Stamp::next(WallTime(time_ms), Stamp::ZERO), is_final: false })
}

impl Replica {
    fn new(origin: u64) -> Self {
        let minter = Minter { last: Dot { origin: Origin(origin), counter: 0 }, settled: History::new() };
        Self { record: Record::new(), minter, writes: BTreeMap::new(), gone: BTreeSet::new() }
    }

    /// A refused attempt changes nothing.
    fn attempt(&mut self, attempt: &Attempt) -> Result<(), RequestError> {
        let fresh = u128::from(self.minter.last.origin.0) << 96 | u128::from(self.minter.last.counter) << 8;
        let update = Update {
            removed: &attempt.removed,
            changes: &attempt.changes,
            request: RequestId::new(if attempt.request == 0 { fresh } else { attempt.request }),
            repeated: attempt.repeated,
            issued: attempt.issued,
            wall: NOW,
            now: NOW,
            expires_ms: attempt.expires_ms,
            found: &attempt.found,
            fields_max: attempt.fields_max.unwrap_or(1000),
        };
        let (mut record, mut minter) = (self.record.clone(), self.minter.clone());
        update.apply(&mut record, &mut minter)?;
        (self.record, self.minter) = (record, minter);
        Ok(())
    }

    fn change(&mut self, changes: Vec<(String, FieldChange)>) {
        self.attempt(&Attempt { changes, ..Attempt::default() }).unwrap();
    }

    fn context(&self, name: &str) -> Context {
        context_of(&[name.to_owned().into()], &self.record)
    }

    fn remove(&mut self, removed: Context) {
        self.attempt(&Attempt { removed, ..Attempt::default() }).unwrap();
    }

    fn merge(&mut self, other: &Self) {
        self.record.merge(&other.record, ConflictRule::Siblings);
        self.writes.extend(other.writes.clone());
        self.gone.extend(&other.gone);
    }

    fn shown_at(&self, now: WallTime) -> Vec<String> {
        let text = |field: Sibling| {
            let name = FieldType::of(field.attributes.as_ref().unwrap()).unwrap().1.to_owned();
            format!("{name}={}", String::from_utf8_lossy(&field.value))
        };
        fields(&self.record, now).into_iter().map(text).collect()
    }

    fn shown(&self) -> Vec<String> {
        self.shown_at(NOW)
    }

    /// The fields by the twin: a counter sums its increments, and the value with the greatest stamp wins.
    fn expected(&self) -> Vec<String> {
        let (mut totals, mut values) = (BTreeMap::new(), BTreeMap::new());
        for (_, (name, change, stamp)) in self.writes.iter().filter(|(id, _)| !self.gone.contains(id)) {
            match change {
                FieldChange::Increment(delta) => *totals.entry(name).or_insert(0) += delta,
                FieldChange::Set(value, _) => {
                    let last = values.entry(name).or_insert((stamp, value));
                    *last = (stamp, value).max(*last);
                }
            }
        }
        let totals = totals.iter().map(|(name, total)| format!("{name}={total}"));
        totals.chain(values.iter().map(|(name, (_, value))| format!("{name}={}", value.escape_ascii()))).collect()
    }

    fn writes_to(&self, field: Option<&str>) -> Vec<RequestId> {
        let own = self.writes.iter().filter(|(_, (name, ..))| field.is_none_or(|field| field == name));
        own.map(|(id, _)| *id).collect()
    }
}

#[derive(Clone, Debug)]
enum Step {
    Set(usize, usize),
    Increment(usize, usize, i64),
    /// One replica removes a field, or all, by the context of another replica.
    Remove(usize, usize, Option<usize>),
    Merge(usize, usize),
    /// A restart draws a new origin.
    Restart(usize),
    /// All replicas converge, and the GC watermark passes all dots.
    Settle,
}

/// The counters sort before the values.
const NAMES: [&str; 4] = ["eggs", "milk", "note", "wrap"];

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        4 => (0..3usize, 2..4usize).prop_map(|(at, field)| Step::Set(at, field)),
        6 => (0..3usize, 0..2usize, -9..9i64).prop_map(|(at, field, delta)| Step::Increment(at, field, delta)),
        3 => (0..3usize, 0..3usize, proptest::option::weighted(0.8, 0..4usize))
            .prop_map(|(at, read, field)| Step::Remove(at, read, field)),
        5 => (0..3usize, 0..3usize).prop_map(|(into, from)| Step::Merge(into, from)),
        1 => (0..3usize).prop_map(Step::Restart),
        1 => Just(Step::Settle),
    ];
    proptest::collection::vec(step, 1..60)
}

fn run(step: &Step, number: u64, replicas: &mut [Replica; 3]) {
    let (id, issued) = (RequestId::new(number.into()), at(number));
    let attempt = |changes| Attempt { changes, request: number.into(), issued, ..Attempt::default() };
    match *step {
        Step::Set(at, field) | Step::Increment(at, field, _) => {
            let (name, replica) = (NAMES[field], &mut replicas[at]);
            let mut changes = set(name, &number.to_string());
            match step {
                Step::Increment(.., delta) => changes = add(name, *delta),
                _ => replica.gone.extend(replica.writes_to(Some(name))),
            }
            replica.attempt(&attempt(changes.clone())).unwrap();
            replica.writes.insert(id, (name.to_owned(), changes.remove(0).1, issued.unwrap().stamp));
        }
        Step::Remove(at, read, field) => {
            let (read, name) = (replicas[read].clone(), field.map(|field| NAMES[field]));
            let whole = Context { observed: Some(observed(&read.record)), ..read.record.context() };
            replicas[at].remove(name.map_or(whole, |name| read.context(name)));
            // A context also tells of the writes that the reader knows as replaced, but only a whole one of all.
            let known = read.writes_to(name).into_iter();
            let is_told = |id: &RequestId| name.is_none() || field < Some(2) || !read.gone.contains(id);
            replicas[at].gone.extend(known.filter(is_told));
        }
        Step::Merge(into, from) => {
            let other = replicas[from].clone();
            replicas[into].merge(&other);
        }
        Step::Restart(at) => replicas[at].minter.last = Dot { origin: Origin(100 + number), counter: 0 },
        Step::Settle => {
            let mut all = replicas[0].clone();
            replicas.iter().for_each(|replica| all.merge(replica));
            for replica in replicas {
                replica.merge(&all);
                replica.minter.settled = all.record.history().clone();
            }
        }
    }
}

fn merged(one: &Record, other: &Record) -> Record {
    let mut record = one.clone();
    record.merge(other, ConflictRule::Siblings);
    record.without_dedup_ids()
}

proptest! {
    #[test]
    fn replicas_converge_on_exactly_the_writes_that_no_removal_has_observed(steps in steps()) {
        let mut replicas = [1, 2, 3].map(Replica::new);
        for (step, number) in steps.iter().zip(1..) {
            run(step, number, &mut replicas);
            let mut all = replicas[0].clone();
            replicas.iter().for_each(|replica| all.merge(replica));
            prop_assert_eq!(all.shown(), all.expected(), "after step {}", number);
        }
    }

    #[test]
    fn the_merge_is_commutative_associative_and_idempotent(steps in steps()) {
        let mut replicas = [1, 2, 3].map(Replica::new);
        steps.iter().zip(1..).for_each(|(step, number)| run(step, number, &mut replicas));
        let [a, b, c] = replicas.map(|replica| replica.record.without_dedup_ids());
        prop_assert_eq!(merged(&a, &b), merged(&b, &a));
        prop_assert_eq!(merged(&merged(&a, &b), &c), merged(&a, &merged(&b, &c)));
        prop_assert_eq!(merged(&a, &a), a.clone());
        prop_assert_eq!(Record::decode(&a.encode()).unwrap(), a);
    }
}

#[test]
fn a_removal_subtracts_the_increments_that_it_has_observed_and_no_others() {
    let (mut a, mut b) = (Replica::new(1), Replica::new(2));
    a.change(add("milk", 5));
    a.change(set("note", "ring"));
    b.merge(&a);
    b.remove(b.context("milk"));
    assert_eq!(b.shown(), ["note=ring"]);
    a.change(add("milk", 2));
    b.merge(&a);
    assert_eq!(b.shown(), ["milk=2", "note=ring"]);
}

#[test]
fn a_removal_leaves_other_fields_alone_at_an_owner_that_is_behind() {
    let (mut behind, mut a) = (Replica::new(1), Replica::new(2));
    a.change([add("eggs", 1), set("note", "old")].concat());
    behind.merge(&a);
    a.change([add("eggs", 1), set("note", "new")].concat());
    a.merge(&behind);
    behind.remove(a.context("milk"));
    behind.attempt(&Attempt { changes: set("wrap", "red"), found: a.record, ..Attempt::default() }).unwrap();
    assert_eq!(behind.shown(), ["eggs=1", "note=old", "wrap=red"]);
}

#[test]
fn the_read_of_a_retried_removal_finds_its_first_attempt() {
    let mut a = Replica::new(1);
    a.attempt(&Attempt { removed: a.context("milk"), request: 7, repeated: true, ..Attempt::default() }).unwrap();
    assert!(has_observed_request(&a.context("milk"), RequestId::new(7)));
    assert!(!has_observed_request(&a.context("milk"), RequestId::new(8)));
}

#[test]
fn a_field_changes_its_type_only_after_a_removal() {
    let mut a = Replica::new(1);
    a.change(set("milk", "some"));
    let refused = a.attempt(&Attempt { changes: add("milk", 1), ..Attempt::default() });
    std::assert_matches!(refused, Err(RequestError::WrongType { .. }));
    a.attempt(&Attempt { removed: a.context("milk"), changes: add("milk", 1), ..Attempt::default() }).unwrap();
    assert_eq!(a.shown(), ["milk=1"]);
}

#[test]
fn concurrent_fields_of_one_name_and_two_types_are_both_kept_and_removed_together() {
    let (mut a, mut b) = (Replica::new(1), Replica::new(2));
    a.change(set("milk", "some"));
    b.change(add("milk", 2));
    a.merge(&b);
    a.change(add("milk", 1));
    assert_eq!(a.shown(), ["milk=some", "milk=3"]);
    a.remove(a.context("milk"));
    assert!(a.record.is_tombstone());
}

#[test]
fn a_delayed_attempt_does_not_replace_a_later_value_unless_its_client_still_waits() {
    let mut a = Replica::new(1);
    a.attempt(&Attempt { changes: set("note", "later"), issued: at(20), ..Attempt::default() }).unwrap();
    let delayed = Attempt { changes: set("note", "slow"), issued: at(10), ..Attempt::default() };
    std::assert_matches!(a.attempt(&delayed), Err(RequestError::Outranked { .. }));
    let issued = delayed.issued.map(|issued| Issued { is_final: true, ..issued });
    a.attempt(&Attempt { issued, repeated: true, ..delayed }).unwrap();
    assert_eq!(a.shown(), ["note=slow"]);
    // The next first attempt replaces both versions, so contention does not grow the record.
    a.attempt(&Attempt { changes: set("note", "next"), issued: at(30), ..Attempt::default() }).unwrap();
    assert_eq!((a.shown(), a.record.siblings()), (vec!["note=next".to_owned()], 1));
}

#[test]
fn the_retries_of_two_writes_do_not_replace_each_other() {
    let (mut a, mut b) = (Replica::new(1), Replica::new(2));
    let x = Attempt { changes: set("note", "x"), request: 1, ..Attempt::default() };
    let y = Attempt { changes: set("note", "y"), request: 2, ..Attempt::default() };
    a.attempt(&x).unwrap();
    b.attempt(&y).unwrap();
    a.attempt(&Attempt { repeated: true, ..y }).unwrap();
    b.attempt(&Attempt { repeated: true, ..x }).unwrap();
    a.merge(&b);
    assert_eq!(a.shown().len(), 1);
}

#[test]
fn a_value_outlives_the_value_that_it_only_outranks() {
    let mut a = Replica::new(1);
    a.attempt(&Attempt { changes: set("note", "old"), expires_ms: 5000, ..Attempt::default() }).unwrap();
    a.attempt(&Attempt { changes: set("note", "new"), expires_ms: 2000, repeated: true, ..Attempt::default() })
        .unwrap();
    assert_eq!(a.shown_at(WallTime(3000)), ["note=new"]);
    assert!(a.shown_at(WallTime(5000)).is_empty());
}

#[test]
fn a_full_map_refuses_only_new_fields_and_counts_those_of_the_read() {
    let (mut a, mut b) = (Replica::new(1), Replica::new(2));
    a.change(add("milk", 1));
    b.change(add("eggs", 1));
    let limited = |changes| Attempt { changes, found: b.record.clone(), fields_max: Some(2), ..Attempt::default() };
    let refused = a.attempt(&limited(add("tea", 1)));
    std::assert_matches!(refused, Err(RequestError::SetFull { elements: 3, elements_max: 2, .. }));
    a.attempt(&limited(add("eggs", 1))).unwrap();
    a.attempt(&Attempt { removed: a.context("milk"), ..limited(add("tea", 1)) }).unwrap();
}

#[test]
fn removed_counters_leave_nothing_once_their_resets_are_settled() {
    let mut a = Replica::new(1);
    for product in 0..50 {
        a.change(add(&format!("product-{product}"), 1));
        a.remove(a.context(&format!("product-{product}")));
    }
    assert_eq!(a.record.versions().len(), 50);
    a.minter.settled = a.record.history().clone();
    a.change(set("note", "empty"));
    assert_eq!(a.record.versions().len(), 1);
}

#[test]
fn a_map_that_is_cleared_often_does_not_renew_its_resets() {
    let (mut a, mut earlier) = (Replica::new(1), History::new());
    for minute in 0..20 {
        a.change(add(&format!("minute-{minute}"), 1));
        a.remove(Context { observed: Some(observed(&a.record)), ..a.record.context() });
        // The GC watermark is one delete behind.
        a.minter.settled = std::mem::replace(&mut earlier, a.record.history().clone());
    }
    assert_eq!(a.record.versions().len(), 2);
}

#[test]
fn a_late_retry_does_not_remove_the_value_of_its_first_attempt() {
    let mut a = Replica::new(1);
    for _ in 0..2 {
        let removed = a.context("note");
        a.attempt(&Attempt { removed, changes: set("note", "x"), request: 7, repeated: true, ..Attempt::default() })
            .unwrap();
        a.record.unpin_dedup_ids(|_| true);
    }
    assert_eq!(a.shown(), ["note=x"]);
}

#[test]
fn the_context_of_an_update_removes_nothing() {
    let mut a = Replica::new(1);
    a.change(add("milk", 1));
    assert_eq!(
        a.attempt(&Attempt { removed: a.record.context(), ..Attempt::default() }),
        Err(RequestError::ContextRequired)
    );
}

#[test]
fn salvage_finds_the_unobserved_fields_and_counts_increments_once() {
    let (mut lost, mut cluster) = (Replica::new(1), Replica::new(2));
    lost.change([add("milk", 5), set("note", "known")].concat());
    cluster.merge(&lost);
    lost.change([add("milk", 2), set("wrap", "lost")].concat());
    let read = |cluster: &Replica| Context { observed: Some(observed(&cluster.record)), ..cluster.record.context() };
    let missing = unobserved(&lost.record, &read(&cluster), NOW).unwrap();
    assert_eq!((missing.len(), &missing[1].value[..]), (2, &b"lost"[..]));
    for _ in 0..2 {
        merge(&mut cluster.record, &missing[0].value, 0, &mut cluster.minter).unwrap();
    }
    assert_eq!(cluster.shown(), ["milk=7", "note=known"]);
    assert_eq!(unobserved(&lost.record, &read(&cluster), NOW).unwrap().len(), 1);
}

#[test]
fn an_erasure_drops_a_settled_value_that_has_lost_to_a_concurrent_write() {
    let (mut one, mut other) = (Replica::new(1), Replica::new(2));
    one.attempt(&Attempt { changes: set("card", "secret"), issued: at(10), ..Attempt::default() }).unwrap();
    other.attempt(&Attempt { changes: set("card", "removed"), issued: at(20), ..Attempt::default() }).unwrap();
    let mut record = one.record.clone();
    record.merge(&other.record, ConflictRule::Siblings);
    let shown = fields(&record, NOW);
    drop_hidden_values(&mut record, NOW, |dot| dot.origin == Origin(1));
    assert!(has_hidden_values(&record), "a removal may still observe only the winner");
    drop_hidden_values(&mut record, NOW, |_| true);
    // An owner that still has the value does not bring it back.
    record.merge(&one.record, ConflictRule::Siblings);
    assert!(!record.encode().windows(6).any(|part| part == b"secret"));
    assert_eq!(fields(&record, NOW), shown);
}
