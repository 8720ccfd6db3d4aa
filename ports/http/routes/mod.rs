//! The table of routes.

mod admin;
mod batch_writes;
mod buckets;
mod changes;
mod console;
mod contexts;
mod extensions;
#[cfg(feature = "fuzzing")]
pub mod fuzzing;
mod health;
mod history;
mod keys;
mod listing;
mod multi_get;
mod options;
mod queries;
mod transactions;
mod updates;
mod values;
mod writes;

pub use options::with_time;

use std::sync::LazyLock;

use bytes::Bytes;
use hyper::{Method, StatusCode};

use crate::body::{JSON, response, to_json};
use crate::openapi;
use crate::route::{Action, Content, Route};

/// The key-value API comes first, since a request is compared with the routes in order.
pub static ROUTES: LazyLock<Vec<Route>> = LazyLock::new(|| {
    let document = Action::Open(|_, _| Ok(response(StatusCode::OK, JSON, OPENAPI.clone())));
    let document = Route::new(Method::GET, "/api/v1/openapi.json", "This document", document);
    let document = document.responds(200, "Success.", Content::of(JSON));
    let groups = [
        keys::routes(),
        writes::routes(),
        updates::routes(),
        multi_get::routes(),
        batch_writes::routes(),
        listing::routes(),
        queries::routes(),
        transactions::routes(),
        changes::routes(),
        history::routes(),
        extensions::routes(),
        health::routes(),
        admin::queries(),
        admin::commands(),
        buckets::routes(),
        console::routes(),
        vec![document],
    ];
    groups.into_iter().flatten().collect()
});

static OPENAPI: LazyLock<Bytes> = LazyLock::new(|| to_json(&openapi::document(&ROUTES)));

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_guide_has_a_row_for_each_route() {
        let guide = include_str!("../../../docs/using/HTTP.md");
        for route in ROUTES.iter().filter(|route| !route.responses.is_empty()) {
            let start = format!("| `{} {}` |", route.method, route.path);
            assert!(guide.contains(&start), "docs/using/HTTP.md lacks the row {start}");
        }
    }
}
