//! The counters of `INFO`, for the Redis port of one node.

#[derive(Clone, Default)]
pub struct Stats {
    pub connections: u64,
    pub rejected_connections: u64,
    pub input_bytes: u64,
    pub output_bytes: u64,
    pub error_replies: u64,
    /// The calls of `GET`, `MGET` and `HGET` that have found a value, and those that have not.
    pub hits: u64,
    pub misses: u64,
    /// By the index of the command in the table.
    pub commands: Vec<CommandStats>,
}

#[derive(Clone, Copy, Default)]
pub struct CommandStats {
    pub calls: u64,
    /// The time from the start of each call's batch to its reply.
    pub micros: u64,
}

impl Stats {
    /// Counts the commands of a batch that has taken `micros`.
    pub fn count_commands(&mut self, indexes: &[usize], micros: u64) {
        for index in indexes {
            if self.commands.len() <= *index {
                self.commands.resize(index + 1, CommandStats::default());
            }
            self.commands[*index].calls += 1;
            self.commands[*index].micros += micros;
        }
    }
}
