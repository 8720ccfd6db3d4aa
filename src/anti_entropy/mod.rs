//! How the owners of a slice come to hold the same records (the Dynamo paper, 4.7), and when they may forget deleted ones.

pub mod gc;
pub mod merkle;
pub mod messages;
pub mod repair;
pub mod transfer;
