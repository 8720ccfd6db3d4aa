//! Queries over three owners. The rules are those of TRANSACTIONS.md, "Queries".

mod dead_ranges;
mod owners;
mod pages;
mod rounds;
