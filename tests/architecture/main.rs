//! The rules of the house that no compiler checks, each with the sentence why.

mod background;
mod biased_select;
mod core_dependencies;
mod cycles;
mod dependency_reasons;
mod document_paths;
mod exceptions;
mod extending;
mod layers;
mod lints;
mod log_fields;
mod no_rocksdb;
mod positional_fields;
mod shown_code;
mod uses;
mod workspace;
