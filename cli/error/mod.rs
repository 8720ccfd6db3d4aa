//! Failures of commands: their messages, exit codes and advice.

pub mod advice;
pub mod failure;
pub mod redis;
pub mod usage;
