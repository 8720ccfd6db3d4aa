//! Queries over three owners. The rules are those of TRANSACTIONS.md, "Queries".

mod owners;
mod pages;
mod rounds;
