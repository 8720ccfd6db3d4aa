//! Golden bytes: every form that is stored or sent, in text files beside this one, so that a
//! change of format shows in the difference.

mod evolution;
mod examples;
mod hex_file;
mod items;
mod messages;
mod protocol;
mod stored;
mod transactions;
