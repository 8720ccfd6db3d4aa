//! The steps of the model, and the rules that a search can leave out.

use super::world::{
    ABSENT, Change, Coordinator, Intent, KEYS, Message, Prepared, Reader, Record, Register, Request, Resolver, Scope,
    Status, Violation, World,
};

/// The rules of TRANSACTIONS.md.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    BeginBeforePrepare,
    CheckTakesAnIntent,
    PrepareMeetsNoIntent,
    CommitNamesItsBegin,
    CommitNamesItsIntents,
    ResolveNamesItsAttempt,
    AbortBeforeDiscard,
    RecordOutlivesIntents,
    RecordOutlivesRetries,
    FailureIsRecorded,
    RecordHasADigest,
    ReadWaits,
    WriteWaits,
    PurgeWaits,
    SnapshotReadsTwice,
    SnapshotComparesBallots,
}

#[derive(Clone, Copy, Debug)]
pub enum Step {
    /// A coordinator's or the resolver's next message arrives, and so does its reply.
    Send(Sender, Message),
    /// A copy of that message is delayed.
    Duplicate(Message),
    DuplicateArrives,
    MeetIntent(usize),
    /// A put, a delete or an expiry.
    Write(usize, u8),
    Purge(usize),
    ExpireRecord(usize),
    Read,
}

#[derive(Clone, Copy, Debug)]
pub enum Sender {
    Coordinator(usize),
    Resolver,
}

/// One step from a state.
pub struct Turn {
    pub scope: Scope,
    pub without: Option<Rule>,
    pub world: World,
}

impl Turn {
    fn follows(&self, rule: Rule) -> bool {
        self.without != Some(rule)
    }

    fn request(&self, attempt: usize) -> Request {
        self.scope.requests[self.scope.attempts[attempt]]
    }

    fn record(&mut self, attempt: usize) -> &mut Record {
        let id = self.request(attempt).id;
        &mut self.world.records[id]
    }

    pub fn possible_steps(&self) -> Vec<Step> {
        let World { budget, registers, .. } = self.world;
        let mut steps = Vec::new();
        for (sender, message) in self.next_messages() {
            steps.push(Step::Send(sender, message));
            if budget.duplicates > 0 && self.world.duplicate.is_none() {
                steps.push(Step::Duplicate(message));
            }
        }
        if self.world.duplicate.is_some() {
            steps.push(Step::DuplicateArrives);
        }
        for key in KEYS {
            let has_intent = registers[key].intent.is_some();
            if has_intent && budget.resolvers > 0 && self.world.resolver == Resolver::Idle {
                steps.push(Step::MeetIntent(key));
            }
            if budget.writes > 0 && !(has_intent && self.follows(Rule::WriteWaits)) {
                steps.extend([Step::Write(key, ABSENT), Step::Write(key, 9)]);
            }
            // The grace period of tombstone GC outlasts a snapshot read.
            let is_purgeable = registers[key].value == ABSENT && self.world.reader.reads.is_multiple_of(4);
            if budget.purges > 0 && is_purgeable && !(has_intent && self.follows(Rule::PurgeWaits)) {
                steps.push(Step::Purge(key));
            }
            if self.may_expire(key) {
                steps.push(Step::ExpireRecord(key));
            }
        }
        let reads = self.world.reader.reads;
        let is_blocked = registers[reads % 2].intent.is_some() && self.follows(Rule::ReadWaits);
        if self.scope.has_reader && reads < 4 && !is_blocked {
            steps.push(Step::Read);
        }
        steps
    }

    fn may_expire(&self, id: usize) -> bool {
        let mut has_retries = false;
        for attempt in 0..self.scope.attempts.len() {
            let is_running =
                matches!(self.world.coordinators[attempt], Coordinator::Unstarted | Coordinator::Preparing { .. });
            has_retries |= is_running && self.request(attempt).id == id;
        }
        let is_ready = match self.world.records[id].status {
            Status::Absent | Status::Pending { .. } => false,
            Status::Committed { is_finished, .. } => is_finished || !self.follows(Rule::RecordOutlivesIntents),
            Status::Failed { .. } => true,
        };
        is_ready && !(has_retries && self.follows(Rule::RecordOutlivesRetries))
    }

    fn next_messages(&self) -> Vec<(Sender, Message)> {
        let mut all = Vec::new();
        for attempt in 0..self.scope.attempts.len() {
            all.extend(self.messages_of(attempt).into_iter().map(|message| (Sender::Coordinator(attempt), message)));
        }
        match self.world.resolver {
            Resolver::Idle => {}
            Resolver::Met { attempt, .. } => all.push((Sender::Resolver, Message::Abort { attempt })),
            Resolver::Decided(message) => all.push((Sender::Resolver, message)),
        }
        all
    }

    fn messages_of(&self, attempt: usize) -> Vec<Message> {
        let mut messages = Vec::new();
        match self.world.coordinators[attempt] {
            Coordinator::Ended => {}
            Coordinator::Unstarted => {
                messages.push(Message::Begin { attempt });
                if !self.follows(Rule::BeginBeforePrepare) {
                    messages.push(Message::Prepare { attempt, key: 0 });
                }
            }
            Coordinator::Preparing { begun: None, .. } => messages.push(Message::Begin { attempt }),
            Coordinator::Preparing { begun: Some(begun), keys } => match keys {
                [Prepared::Intent(one), Prepared::Intent(other)] => {
                    messages.push(Message::Commit { attempt, begun, versions: [one, other] });
                }
                _ if keys.contains(&Prepared::ConditionFailed) => messages.push(Message::Fail { attempt, begun }),
                _ if keys.contains(&Prepared::Conflict) => messages.push(Message::Abort { attempt }),
                _ => {
                    let unsent = KEYS.into_iter().filter(|key| keys[*key] == Prepared::Unsent);
                    messages.extend(unsent.map(|key| Message::Prepare { attempt, key }));
                }
            },
            Coordinator::Resolving { is_resolved: [true, true], .. } => messages.push(Message::Finish { attempt }),
            Coordinator::Resolving { committed, is_resolved } => {
                for key in KEYS.into_iter().filter(|key| !is_resolved[*key]) {
                    messages.push(Message::Resolve { attempt, key, committed: committed.map(|all| all[key]) });
                }
            }
        }
        messages
    }

    pub fn take(mut self, step: Step) -> World {
        match step {
            Step::Send(sender, message) => {
                let prepared = self.deliver(message);
                match sender {
                    Sender::Coordinator(attempt) => self.coordinator_hears(attempt, message, prepared),
                    Sender::Resolver => self.resolver_hears(),
                }
            }
            Step::Duplicate(message) => {
                self.world.budget.duplicates -= 1;
                self.world.duplicate = Some(message);
            }
            Step::DuplicateArrives => {
                if let Some(message) = self.world.duplicate.take() {
                    self.deliver(message);
                }
            }
            Step::MeetIntent(key) => {
                self.world.budget.resolvers -= 1;
                if let Some(intent) = self.world.registers[key].intent {
                    self.world.resolver = Resolver::Met { attempt: intent.attempt, key };
                }
            }
            Step::Write(key, value) => {
                self.world.budget.writes -= 1;
                let register = &mut self.world.registers[key];
                let ballot = register.next_ballot();
                register.set(value, ballot);
                self.world.truth[key] = value;
            }
            Step::Purge(key) => {
                self.world.budget.purges -= 1;
                let register = &mut self.world.registers[key];
                *register = Register { promise: register.promise, ..Register::default() };
            }
            Step::ExpireRecord(id) => self.world.records[id].status = Status::Absent,
            Step::Read => self.read(),
        }
        if (1..4).contains(&self.world.reader.reads) {
            self.world.reader.moments |= moment_of(self.world.truth);
        }
        for key in KEYS {
            let Register { value, intent, .. } = self.world.registers[key];
            if intent.is_none() && value != self.world.truth[key] {
                self.violate(Violation::WrongValue);
            }
        }
        self.world
    }

    fn violate(&mut self, violation: Violation) {
        self.world.violation.get_or_insert(violation);
    }

    /// Applies a message to its register, and returns the reply if the message is a prepare.
    fn deliver(&mut self, message: Message) -> Prepared {
        match message {
            Message::Prepare { attempt, key } => return self.prepare(attempt, key),
            Message::Resolve { attempt, key, committed } => self.resolve(attempt, key, committed),
            Message::Begin { attempt } => {
                let record = self.record(attempt);
                if matches!(record.status, Status::Absent | Status::Pending { .. })
                    && record.status != (Status::Pending { attempt })
                {
                    *record = Record { status: Status::Pending { attempt }, begun: record.begun + 1 };
                }
            }
            Message::Commit { attempt, begun, versions } => {
                if self.is_pending(attempt, begun) {
                    self.record(attempt).status = Status::Committed { attempt, versions, is_finished: false };
                    self.serialize(attempt);
                }
            }
            Message::Fail { attempt, begun } => {
                if self.is_pending(attempt, begun) {
                    let is_recorded = self.follows(Rule::FailureIsRecorded);
                    self.record(attempt).status = if is_recorded { Status::Failed { attempt } } else { Status::Absent };
                }
            }
            Message::Abort { attempt } => {
                if self.follows(Rule::AbortBeforeDiscard)
                    && self.record(attempt).status == (Status::Pending { attempt })
                {
                    self.record(attempt).status = Status::Absent;
                }
            }
            Message::Finish { attempt } => {
                if let Status::Committed { attempt: committed, is_finished, .. } = &mut self.record(attempt).status
                    && *committed == attempt
                {
                    *is_finished = true;
                }
            }
        }
        Prepared::Unsent
    }

    fn is_pending(&mut self, attempt: usize, begun: u8) -> bool {
        let record = *self.record(attempt);
        record.status == Status::Pending { attempt }
            && (record.begun == begun || !self.follows(Rule::CommitNamesItsBegin))
    }

    fn prepare(&mut self, attempt: usize, key: usize) -> Prepared {
        let (item, register) = (self.request(attempt).items[key], self.world.registers[key]);
        match register.intent {
            Some(intent) if intent.attempt == attempt => return Prepared::Intent(intent.version),
            Some(_) if self.follows(Rule::PrepareMeetsNoIntent) => return Prepared::Conflict,
            _ => {}
        }
        let Some(value) = item.apply(register.value) else {
            return Prepared::ConditionFailed;
        };
        if item.change == Change::Check && !self.follows(Rule::CheckTakesAnIntent) {
            return Prepared::Intent(0);
        }
        let register = &mut self.world.registers[key];
        let version = register.next_ballot();
        register.intent = Some(Intent { attempt, version, value });
        Prepared::Intent(version)
    }

    fn resolve(&mut self, attempt: usize, key: usize, committed: Option<u8>) {
        let Some(intent) = self.world.registers[key].intent else {
            return;
        };
        if intent.attempt != attempt && self.follows(Rule::ResolveNamesItsAttempt) {
            return;
        }
        let is_named = committed == Some(intent.version);
        let applies = is_named || committed.is_some() && !self.follows(Rule::CommitNamesItsIntents);
        let is_check = self.request(intent.attempt).items[key].change == Change::Check;
        let register = &mut self.world.registers[key];
        register.intent = None;
        register.next_ballot();
        if applies && !is_check {
            register.set(intent.value, intent.version);
        }
    }

    /// Runs a transaction in the serial order.
    fn serialize(&mut self, attempt: usize) {
        let request = self.scope.attempts[attempt];
        if std::mem::replace(&mut self.world.is_applied[request], true) {
            self.violate(Violation::AppliedTwice);
        }
        if self.world.was_told_failure[request] {
            self.violate(Violation::AppliedAfterFailure);
        }
        for key in KEYS {
            match self.request(attempt).items[key].apply(self.world.truth[key]) {
                Some(value) => self.world.truth[key] = value,
                None => self.violate(Violation::FalseCondition),
            }
        }
    }

    fn coordinator_hears(&mut self, attempt: usize, message: Message, prepared: Prepared) {
        let Record { status, begun: last_begun } = *self.record(attempt);
        let (begun, mut keys) = match self.world.coordinators[attempt] {
            Coordinator::Preparing { begun, keys } => (begun, keys),
            _ => (None, [Prepared::Unsent; 2]),
        };
        self.world.coordinators[attempt] = match (message, self.world.coordinators[attempt]) {
            (Message::Begin { .. }, _) if status == (Status::Pending { attempt }) => {
                Coordinator::Preparing { begun: Some(last_begun), keys }
            }
            (Message::Prepare { key, .. }, _) => {
                keys[key] = prepared;
                Coordinator::Preparing { begun, keys }
            }
            (Message::Resolve { key, .. }, Coordinator::Resolving { committed, mut is_resolved }) => {
                is_resolved[key] = true;
                Coordinator::Resolving { committed, is_resolved }
            }
            (Message::Finish { .. } | Message::Resolve { .. }, _) => Coordinator::Ended,
            (Message::Begin { .. }, _) => {
                self.tell_client(attempt, status);
                Coordinator::Ended
            }
            (Message::Commit { .. } | Message::Fail { .. } | Message::Abort { .. }, _) => {
                let skips_record = matches!(message, Message::Fail { .. }) && !self.follows(Rule::FailureIsRecorded);
                self.tell_client(attempt, if skips_record { Status::Failed { attempt } } else { status });
                Coordinator::Resolving { committed: committed_versions(status, attempt), is_resolved: [false; 2] }
            }
        };
    }

    /// Gives the client of an attempt the outcome that the transaction record has, if the record is of its request.
    fn tell_client(&mut self, attempt: usize, status: Status) {
        let (Status::Committed { attempt: recorded, .. } | Status::Failed { attempt: recorded }) = status else {
            return;
        };
        let request = self.scope.attempts[attempt];
        if self.scope.attempts[recorded] != request && self.follows(Rule::RecordHasADigest) {
            return;
        }
        match (status, self.world.is_applied[request]) {
            (Status::Committed { .. }, false) => self.violate(Violation::NotApplied),
            (Status::Failed { .. }, true) => self.violate(Violation::AppliedAfterFailure),
            (Status::Failed { .. }, false) => self.world.was_told_failure[request] = true,
            _ => {}
        }
    }

    fn resolver_hears(&mut self) {
        self.world.resolver = match self.world.resolver {
            Resolver::Met { attempt, key } => {
                let committed = committed_versions(self.record(attempt).status, attempt).map(|all| all[key]);
                Resolver::Decided(Message::Resolve { attempt, key, committed })
            }
            Resolver::Idle | Resolver::Decided(_) => Resolver::Idle,
        };
    }

    fn read(&mut self) {
        let mut reader = self.world.reader;
        let key = reader.reads % 2;
        let register = self.world.registers[key];
        reader.reads += 1;
        if reader.reads <= 2 {
            reader.first[key] = register;
            reader.moments |= moment_of(self.world.truth);
        } else {
            let first = reader.first[key];
            let has_same_ballot = first.ballot == register.ballot || !self.follows(Rule::SnapshotComparesBallots);
            if !(first.version == register.version && has_same_ballot) && self.follows(Rule::SnapshotReadsTwice) {
                // The read starts again, which adds no new case.
                self.world.reader = Reader { reads: 4, ..Default::default() };
                return;
            }
        }
        if reader.reads == 4 {
            if reader.moments & moment_of(reader.first.map(|first| first.value)) == 0 {
                self.violate(Violation::TornSnapshot);
            }
            reader.moments = 0;
        }
        self.world.reader = reader;
    }
}

/// A bit for each pair of values, which are at most 10.
fn moment_of([one, other]: [u8; 2]) -> u128 {
    1 << (11 * one + other)
}

fn committed_versions(status: Status, wanted: usize) -> Option<[u8; 2]> {
    match status {
        Status::Committed { attempt, versions, .. } if attempt == wanted => Some(versions),
        _ => None,
    }
}

impl Register {
    fn next_ballot(&mut self) -> u8 {
        self.promise += 1;
        self.ballot = self.promise;
        self.ballot
    }

    fn set(&mut self, value: u8, version: u8) {
        self.value = value;
        self.version = if value == ABSENT { 0 } else { version };
    }
}
