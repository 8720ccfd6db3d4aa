//! The parameters of HTTP requests: path, query, login, origin and the body of a new bucket.

#![no_main]

libfuzzer_sys::fuzz_target!(|text: &str| cartwheel_http::parse_parameters(text));
