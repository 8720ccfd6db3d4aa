//! The accounts `x` and `y`, and transfers between them.

use std::sync::Arc;

use super::registers::Registers;
use super::task::{Task, get_with_resolver};
use crate::bucket::Bucket;
use crate::consensus::messages::transaction::{AttemptId, IntentOwner, KeyAddress, TransactionRecord};
use crate::coordination::transaction::{Plan, Transaction};
use crate::key::BucketId;
use crate::message::client::{ItemAction, Sibling, TransactItem};
use crate::message::hello::PROTOCOL_VERSIONS;
use crate::node::{ClusterId, NodeId};
use crate::ring::Ring;
use crate::ring::layout::Principal;
use crate::ring::layout::{Epoch, Layout, LayoutMember, LayoutState, Phase};
use crate::version::{ConflictRule, RequestId};

const ACCOUNTS: BucketId = BucketId(1);
const TRANSACTION_RECORDS: BucketId = BucketId(2);

/// The steps of a transfer without a conflict: Begin, two Prepares, Decide, two Resolves and Finish.
pub(super) const STEPS: usize = 7;
pub(super) const STEPS_BEFORE_DECIDE: usize = 3;

/// The balances before and after a transfer of 30.
pub(super) const BEFORE: [i64; 2] = [100, 0];
pub(super) const AFTER: [i64; 2] = [70, 30];

/// Registers with the balances [`BEFORE`].
pub(super) fn bank() -> Registers {
    let mut registers = Registers::default();
    registers.write(&account("x"), store("100")).unwrap();
    registers.write(&account("y"), store("0")).unwrap();
    registers
}

pub(super) fn account(name: &'static str) -> KeyAddress {
    KeyAddress { bucket: ACCOUNTS, key: name.into() }
}

pub(super) fn store(value: &'static str) -> ItemAction {
    ItemAction::Store { value: value.into(), attributes: None }
}

pub(super) fn item(name: &'static str, action: ItemAction) -> TransactItem {
    TransactItem { bucket: "default".to_owned(), key: name.into(), condition: None, action, expiry: None }
}

/// The items that move an amount from `x`, which must not be overdrawn, to `y`.
pub(super) fn transfer(amount: i64) -> Vec<TransactItem> {
    vec![
        item("x", ItemAction::Increment { delta: -amount, bound: Some(0) }),
        item("y", ItemAction::Increment { delta: amount, bound: None }),
    ]
}

pub(super) fn plan(items: Vec<TransactItem>) -> Plan {
    let member = LayoutMember { node: NodeId(1), client: String::new(), bridge: String::new() };
    let bucket = Bucket { id: ACCOUNTS, conflict: ConflictRule::Linearizable, ..Bucket::default_bucket(3) };
    let epoch = Epoch::founded(vec![member], 0, PROTOCOL_VERSIONS.max);
    let layout = Layout::new(LayoutState { epoch, phase: Phase::Stable, former: None });
    Plan::new(&Ring::new(Arc::new(layout), [bucket]), items).unwrap()
}

fn record_key(request: u128) -> KeyAddress {
    KeyAddress { bucket: TRANSACTION_RECORDS, key: Plan::record_key(&Principal::Anonymous, RequestId::new(request)) }
}

/// The first attempt of a request at a node.
pub(super) fn first_attempt(plan: &Plan, request: u128, node: u64) -> IntentOwner {
    let record = record_key(request);
    let attempt = AttemptId { coordinator: NodeId(node), number: plan.attempt_number(ClusterId(1), &record, 0) };
    IntentOwner { record, attempt }
}

pub(super) fn coordinator_at(node: u64, request: u128, plan: Plan) -> Task {
    let IntentOwner { record, attempt } = first_attempt(&plan, request, node);
    Task::coordinator(Transaction::new(plan, record, attempt))
}

pub(super) fn coordinator(request: u128, items: Vec<TransactItem>) -> Task {
    coordinator_at(1, request, plan(items))
}

pub(super) fn transaction_record(registers: &mut Registers, request: u128) -> Option<TransactionRecord> {
    let sibling = registers.get(&record_key(request)).unwrap().values.pop()?;
    TransactionRecord::decode(&sibling.value)
}

pub(super) fn balance_of(sibling: &Sibling) -> i64 {
    std::str::from_utf8(&sibling.value).unwrap().parse().unwrap()
}

/// The balances of accounts that must have no intent.
pub(super) fn balances(registers: &mut Registers) -> [i64; 2] {
    ["x", "y"].map(|name| balance_of(&registers.get(&account(name)).expect("an intent is left").values[0]))
}

/// The balances after resolvers have settled the intents.
pub(super) fn resolved_balances(registers: &mut Registers) -> [i64; 2] {
    ["x", "y"].map(|name| balance_of(&get_with_resolver(registers, &account(name)).values[0]))
}

/// The point at which the coordinator of a transfer stops.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cut {
    pub(super) steps: usize,
    is_reversed: bool,
}

impl Cut {
    /// Each number of steps, with parallel steps in both orders.
    pub(super) fn all() -> Vec<Self> {
        let mut cuts = Vec::new();
        for steps in 0..=STEPS {
            cuts.extend([Self { steps, is_reversed: false }, Self { steps, is_reversed: true }]);
        }
        cuts
    }

    /// A new bank in which request 1, a transfer of 30, has run up to the cut.
    pub(super) fn reach(self) -> (Registers, Task) {
        let (mut registers, mut task) = (bank(), coordinator(1, transfer(30)));
        task.is_reversed = self.is_reversed;
        task.send(&mut registers, self.steps);
        (registers, task)
    }

    /// The balances if the coordinator never resumes.
    pub(super) fn outcome(self) -> [i64; 2] {
        if self.has_committed() { AFTER } else { BEFORE }
    }

    pub(super) fn has_committed(self) -> bool {
        self.steps > STEPS_BEFORE_DECIDE
    }
}
