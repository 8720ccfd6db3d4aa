//! Transactions that append to lists, as in Elle (Kingsbury and Alvaro: "Elle: Inferring Isolation Anomalies from
//! Experimental Observations", VLDB 2020, section 3).

use super::span::Span;

/// A transaction, a snapshot read, or an operation on one key. Every element is appended by one transaction only.
#[derive(Clone, Debug)]
pub struct ListTransaction {
    /// The time and outcome.
    pub span: Span,
    /// The keys that the transaction has read or has a condition on, each with its list.
    pub reads: Vec<(String, Vec<u64>)>,
    /// The keys to which the transaction appends its element. They are among `reads`, unless the append is blind.
    pub appends_to: Vec<String>,
    /// The index of the transaction in the history.
    pub element: u64,
}
