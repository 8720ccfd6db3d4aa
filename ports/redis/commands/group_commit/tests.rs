use std::cell::RefCell;
use std::collections::BTreeMap;

use cartwheel::message::client::{ItemCondition, ItemFailure, Sibling};

use super::*;
use crate::{Call, Interpreter, Script, ScriptBudget, ScriptLimit, ScriptLimits, Shape, Watched};

const TIMED_OUT: RequestError = RequestError::TimedOut { required: 2, acknowledged: 1, waited_ms: 10 };

/// A queue that no other leader competes with. A connection is a number.
#[derive(Default)]
struct Waiting(RefCell<Vec<Member<u32>>>);

impl Queue<u32> for Waiting {
    fn claim(&self, _: Vec<Bytes>) {}

    fn queue_or_claim(&self, _: Vec<Bytes>, _: &mut Vec<Member<u32>>) {}

    fn take_waiting(&self, _: usize) -> Vec<Member<u32>> {
        self.0.take()
    }

    fn defer(&self, members: Vec<Member<u32>>) {
        self.0.borrow_mut().extend(members);
    }
}

#[derive(Debug)]
struct NoScripts;

impl Interpreter for NoScripts {
    fn run(&self, _: &Script<'_>, _: &mut Keys, _: &mut ScriptBudget) -> Result<Reply, ScriptLimit> {
        Err(ScriptLimit::NoWorker)
    }

    fn check(&self, _: &Bytes, _: &mut ScriptBudget) -> Result<Option<Failure>, ScriptLimit> {
        Ok(None)
    }
}

/// A transaction of commands such as `"incr a"`, with four seconds of time.
fn member(connection: u32, commands: &[&'static str]) -> Member<u32> {
    let mut batch = Batch::default();
    for command in commands {
        let words = Vec::from_iter(command.split(' '));
        let call = Call::new(words[0], words[2..].iter().map(|word| Bytes::from(*word)).collect()).unwrap();
        batch.calls.push((words[1].into(), call));
        batch.shapes.push(Shape::One);
    }
    let (deadline, admission) = (Moment::default().after(Duration::from_secs(4)), Admission::Waiting);
    Member {
        batch: batch.into(),
        watched: None,
        deadline,
        seed: 0,
        admission,
        replies: Vec::new(),
        used: Vec::new(),
        connection,
    }
}

/// A bucket, and a group that is driven on it.
struct Driver {
    group: GroupCommit<u32, Waiting>,
    stored: BTreeMap<Bytes, (Option<Sibling>, u64)>,
    /// The steps that have gone to the cluster.
    requests: Vec<&'static str>,
    /// Another client increments this key before the first commit.
    rival: Option<&'static str>,
    commit_error: Option<RequestError>,
    now: Moment,
}

impl Driver {
    fn new(mut members: Vec<Member<u32>>) -> Self {
        let (leader, environment) = (members.remove(0), Environment { value_len_max: 8, ..Environment::default() });
        let group =
            GroupCommit::new("redis".to_owned(), 100, environment, Waiting(members.into()), Origin::New, leader);
        Self {
            group,
            stored: BTreeMap::new(),
            requests: Vec::new(),
            rival: None,
            commit_error: None,
            now: Moment::default(),
        }
    }

    /// The ending of each member, by its connection.
    fn run(&mut self) -> BTreeMap<u32, Ending> {
        let mut step = self.group.begin(self.now);
        while let Some(outcome) = self.take(step) {
            step = self.group.advance(outcome, self.now, WallTime(1_000));
        }
        let mut endings = BTreeMap::new();
        for report in self.group.reports.drain(..) {
            if let Report::Ended(connection, ending) = report {
                assert!(endings.insert(connection, ending).is_none(), "{connection} has two endings");
            }
        }
        endings
    }

    fn take(&mut self, step: Step) -> Option<StepOutcome> {
        let (name, outcome) = match step {
            Step::Run { batch, mut keys, admission } => {
                let replies = batch.run(&mut keys, &NoScripts, &mut ScriptBudget::new(ScriptLimits::ASIDE)).unwrap();
                return Some(StepOutcome::Run(Ok((keys, replies)), admission));
            }
            Step::Read(keys) => ("read", self.read(keys, None)),
            Step::Lock { keys, has_lost_a_race: false, .. } => ("read for update", self.read(keys, None)),
            Step::Lock { keys, .. } => ("lock", self.read(keys, Some(RequestId::new(7)))),
            Step::Commit { items, request } => {
                assert_eq!(request.is_some(), self.requests.last() == Some(&"lock"));
                ("commit", StepOutcome::Commit(self.commit(items)))
            }
            Step::Unlock(_) => ("unlock", StepOutcome::Unlock),
            Step::Done => return None,
        };
        self.requests.push(name);
        Some(outcome)
    }

    fn read(&self, keys: Vec<Bytes>, lock: Option<RequestId>) -> StepOutcome {
        let mut states = Vec::new();
        for key in keys {
            let (value, version) = self.stored.get(&key).cloned().unwrap_or_default();
            states.push((key, value, version));
        }
        StepOutcome::Read(Ok((states, lock)))
    }

    fn commit(&mut self, items: Vec<TransactItem>) -> Result<(), RequestError> {
        if let Some(key) = self.rival.take() {
            self.store(key.into(), "1".into());
        }
        self.commit_error.take().map_or(Ok(()), Err)?;
        for (index, item) in items.iter().enumerate() {
            let version = self.stored.get(&item.key).map_or(0, |(_, version)| *version);
            if item.condition.as_ref().is_some_and(|condition| *condition != ItemCondition::Version(version)) {
                return Err(RequestError::TransactionFailed {
                    item: index as _,
                    failure: ItemFailure::ConditionFailed { version },
                });
            }
        }
        for item in items {
            if let ItemAction::Store { value, .. } = item.action {
                self.store(item.key, value);
            }
        }
        Ok(())
    }

    fn store(&mut self, key: Bytes, value: Bytes) {
        let (stored, version) = self.stored.entry(key).or_default();
        *stored = Some(Sibling { value, attributes: None, expires_ms: None });
        *version += 1;
    }
}

fn replies(ending: &Ending) -> &[Reply] {
    match ending {
        Ending::Committed(committed) => &committed.replies,
        other => panic!("{other:?}"),
    }
}

fn code(ending: &Ending) -> Code {
    match ending {
        Ending::NotCommitted(NotCommitted::Failed(failure)) => failure.code(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_transaction_takes_only_the_requests_that_its_commands_need() {
    for (commands, requests) in [
        (["set a 1", "set b 2"], &["commit"][..]),
        (["get a", "get b"], &["read"]),
        (["incr a", "incr b"], &["read for update", "commit"]),
    ] {
        let mut driver = Driver::new(vec![member(1, &commands)]);
        assert_eq!(replies(&driver.run()[&1]).len(), 2);
        assert_eq!(driver.requests, requests, "{commands:?}");
    }
}

#[test]
fn a_transaction_that_loses_a_race_locks_its_keys_and_runs_on_their_new_values() {
    let mut driver = Driver { rival: Some("b"), ..Driver::new(vec![member(1, &["incr a", "incr b"])]) };
    assert_eq!(replies(&driver.run()[&1]), [Reply::Integer(1), Reply::Integer(2)]);
    assert_eq!(driver.requests, ["read for update", "commit", "lock", "commit"]);
}

#[test]
fn a_wide_member_of_a_group_locks_all_its_keys_after_one_lost_race() {
    let wide = ["incr a", "incr b", "incr c", "incr d", "incr e", "incr f", "incr g", "incr h", "incr i"];
    let mut driver = Driver { rival: Some("i"), ..Driver::new(vec![member(1, &wide), member(2, &["incr x"])]) };
    assert_eq!(replies(&driver.run()[&1])[8], Reply::Integer(2));
    assert_eq!(driver.requests, ["read", "commit", "lock", "commit"]);
}

#[test]
fn the_members_of_a_group_run_in_order_and_share_one_commit() {
    let mut driver = Driver::new((1..=3).map(|number| member(number, &["incr a", "incr b"])).collect());
    for (number, ending) in driver.run() {
        assert_eq!(replies(&ending)[0], Reply::Integer(number.into()));
    }
    assert_eq!(driver.requests, ["lock", "commit"]);
}

#[test]
fn a_member_over_a_limit_leaves_no_write_and_the_others_commit() {
    let mut driver =
        Driver::new(vec![member(1, &["incr a", "append b too-long-a-value"]), member(2, &["incr a", "incr b"])]);
    let endings = driver.run();
    std::assert_matches!(&endings[&1], Ending::NotCommitted(NotCommitted::Failed(failure)) if failure.is_over_a_limit());
    assert_eq!(replies(&endings[&2]), [Reply::Integer(1), Reply::Integer(1)]);
}

#[test]
fn a_commit_in_doubt_is_neither_retried_nor_unlocked_and_every_member_learns_of_the_doubt() {
    let members = vec![member(1, &["incr a", "incr b"]), member(2, &["incr a", "incr b"])];
    let mut driver = Driver { commit_error: Some(TIMED_OUT), ..Driver::new(members) };
    assert_eq!(Vec::from_iter(driver.run().values().map(code)), [Code::InDoubt, Code::InDoubt]);
    assert_eq!(driver.requests, ["lock", "commit"]);
}

#[test]
fn a_refused_commit_ends_its_locks_and_each_member_runs_alone() {
    let members = vec![member(1, &["incr a", "incr b"]), member(2, &["incr a", "incr b"])];
    let mut driver = Driver { commit_error: Some(RequestError::overloaded()), ..Driver::new(members) };
    assert_eq!(Vec::from_iter(driver.run().into_values()), [Ending::RunAlone, Ending::RunAlone]);
    assert_eq!(driver.requests, ["lock", "commit", "unlock"]);
}

#[test]
fn a_member_that_watches_a_key_which_its_group_writes_waits_for_the_next_commit() {
    let mut watched = Watched::default();
    watched.add(b"a");
    let watcher = Member { watched: Some(watched), ..member(2, &["incr c"]) };
    let mut driver = Driver::new(vec![member(1, &["incr a", "incr b"]), watcher]);
    assert_eq!(Vec::from_iter(driver.run().into_keys()), [1]);
    assert_eq!(driver.group.queue.0.borrow().len(), 1);
    assert!(!driver.stored.contains_key(&Bytes::from("c")));
}

#[test]
fn a_member_with_little_time_fails_without_an_effect_and_does_not_shorten_its_group() {
    let late = Member { deadline: Moment::default().after(TIME_TO_START), ..member(2, &["incr a"]) };
    let mut driver = Driver::new(vec![member(1, &["incr a", "incr b"]), late]);
    let endings = driver.run();
    assert_eq!(endings[&2], Ending::NotCommitted(Failure::from(errors::CONTENDED).into()));
    assert_eq!(replies(&endings[&1])[0], Reply::Integer(1));
    assert!(driver.group.deadline > Moment::default().after(TIME_TO_RETRY));
}

#[test]
fn with_a_history_a_commit_has_one_write_of_each_key() {
    let commands = [["incr a", "incr b"], ["incr b", "incr a"], ["incr d", "incr e"]];
    let mut driver = Driver::new(Vec::from_iter((1..).zip(commands).map(|(number, own)| member(number, &own))));
    driver.group.has_history = true;
    assert_eq!(Vec::from_iter(driver.run().into_keys()), [1, 3]);
    assert_eq!(driver.group.queue.0.borrow().len(), 1);
}
