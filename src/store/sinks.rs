//! The completion sinks of the shards, shared by all stores.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Completion, CompletionSink};
use crate::node::ShardId;

/// The sink of each attached shard.
#[derive(Default)]
pub struct Sinks {
    attached: BTreeMap<ShardId, Arc<dyn CompletionSink>>,
}

impl Sinks {
    /// Sets the sink for the shard's submissions from now on.
    pub fn attach(&mut self, shard: ShardId, sink: Arc<dyn CompletionSink>) {
        self.attached.insert(shard, sink);
    }

    /// The shard's current completion sink. If the shard was never attached, the sink drops all completions.
    pub fn of(&self, shard: ShardId) -> Arc<dyn CompletionSink> {
        let attached = self.attached.get(&shard).cloned();
        attached.unwrap_or_else(|| Arc::new(Discard))
    }
}

struct Discard;

impl CompletionSink for Discard {
    fn complete(&self, _: Vec<Completion>) {}
}
