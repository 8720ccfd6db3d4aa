//! Planted bugs in access control, which the simulator does not run. `make planted` runs these tests.

use std::process::Command;

use cartwheel::failpoints::{self, PlantedBug};

use crate::command::Ended;

/// Runs a test of this suite with a bug in its nodes, and expects the test to fail with this text.
fn assert_caught(bug: &str, test: &str, failure: &str) {
    assert!(
        failpoints::ENABLED && PlantedBug::of_name(bug).is_some(),
        "this build has no bug {bug}: run `make planted`"
    );
    let mut child = Command::new(std::env::current_exe().unwrap());
    child.args(["--exact", test, "--nocapture"]).env(failpoints::VARIABLE, bug);
    let printed = Ended::from(child.output().unwrap()).failed(101);
    assert!(printed.contains(failure), "{printed}");
}

#[test]
#[ignore = "run by `make planted`"]
fn a_skipped_role_check_is_caught() {
    assert_caught(
        "let-readers-write",
        "permissions::every_message_and_every_http_route_checks_permissions",
        " by reader",
    );
}

#[test]
#[ignore = "run by `make planted`"]
fn an_unchecked_name_in_the_certificate_of_a_peer_is_caught() {
    assert_caught(
        "accept-any-certificate",
        "tls_refusals::wrong_certificates_are_refused",
        "needs the certificate of node-2",
    );
}

#[test]
#[ignore = "run by `make planted`"]
fn an_unchecked_http_origin_is_caught() {
    assert_caught(
        "serve-any-origin",
        "http_api::errors_are_problem_documents_and_the_last_writer_wins",
        "Origin: http://other.test",
    );
}
