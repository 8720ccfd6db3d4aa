//! Requests to a store in memory. The differential test in tests/dynamodb covers the common cases.

mod expressions;
mod fixture;
mod limits;
mod streams;
mod tables;
