use super::*;
use crate::layout::Epoch;
use crate::message::client::{Get, Grant, Password, RequestError, Role, UserChange, UserEdit};
use crate::message::{Message, encode};

fn changed(epoch: &Epoch, name: &str, change: UserEdit) -> Result<Epoch, String> {
    let change = UserChange { name: name.to_owned(), change, request: 0 };
    let password = epoch.metadata.users.check(&change).map_err(|error| error.to_string())?;
    let hash = password.map(|password| PasswordHash(password.0.clone()));
    let change = HashedChange { change, hash };
    let next = change.next(epoch).map_err(|error| error.to_string())?.unwrap();
    assert_eq!(change.next(&next), Ok(None), "a repeated proposal changes nothing");
    Ok(next)
}

fn add(password: Option<&str>, bucket: &str, role: Role) -> UserEdit {
    let password = password.map(|password| Password(password.to_owned()));
    UserEdit::Add { password, grants: vec![Grant { bucket: bucket.to_owned(), role }] }
}

fn first() -> Epoch {
    Epoch::first(Vec::new(), 0)
}

#[test]
fn the_last_admin_cannot_be_deleted_or_demoted() {
    let revoke = UserEdit::Revoke { bucket: "*".to_owned() };
    let demote = UserEdit::Grant(Grant { bucket: "*".to_owned(), role: Role::Write });
    for change in [UserEdit::Delete, revoke, demote] {
        assert!(changed(&first(), "admin", change.clone()).unwrap_err().contains("no admin would be left"));
        let two = changed(&first(), "ada", add(None, "*", Role::Admin)).unwrap();
        changed(&two, "admin", change).unwrap();
    }
}

#[test]
fn a_login_is_invalid_after_a_password_change_or_a_recreation_of_the_user() {
    let added = changed(&first(), "ada", add(None, "carts", Role::Read)).unwrap();
    let ada = added.metadata.users.of_certificate("ada").unwrap();
    let get = |epoch: &Epoch| epoch.metadata.users.authorize(&ada, Get::KIND, Some("carts"));
    assert_eq!(get(&added), Ok(()));
    let with_password = changed(&added, "ada", UserEdit::Password(Password("12345678".to_owned()))).unwrap();
    assert!(with_password.metadata.users.of_certificate("ada").is_err());
    let deleted = changed(&added, "ada", UserEdit::Delete).unwrap();
    let again = changed(&deleted, "ada", add(None, "carts", Role::Read)).unwrap();
    for epoch in [with_password, deleted, again] {
        std::assert_matches!(get(&epoch), Err(RequestError::Unauthenticated { .. }));
    }
}

#[test]
fn invalid_user_changes_are_refused_with_their_cause() {
    let revoke = UserEdit::Revoke { bucket: "carts".to_owned() };
    for (name, change, cause) in [
        ("node-2", add(None, "*", Role::Read), "name of a node"),
        ("a:b", add(None, "*", Role::Read), "1 to 64 letters"),
        ("ada", add(Some("short"), "*", Role::Read), "8 to 1024 bytes"),
        ("ada", add(None, "carts*", Role::Read), "one bucket"),
        ("admin", add(Some("12345678"), "*", Role::Admin), "exists already"),
        ("ada", UserEdit::Delete, "no user ada"),
        ("admin", UserEdit::Password(Password("12345678".to_owned())), "only admin who logs in by certificate"),
        ("admin", UserEdit::Grant(Grant { bucket: "carts".to_owned(), role: Role::Read }), "would keep the access"),
        ("admin", revoke, "but on [*]"),
    ] {
        let refused = changed(&first(), name, change).unwrap_err();
        assert!(refused.contains(cause), "{refused}");
    }
}

#[test]
fn only_the_canonical_node_name_parses_to_a_node_id() {
    assert_eq!(node_of("node-3"), Some(crate::node::NodeId(3)));
    assert_eq!(["node-03", "node-+3", "Node-3", "node-"].map(node_of), [None; 4]);
}

#[test]
fn the_audit_log_has_no_password_and_one_line_for_a_command() {
    let change = UserChange { name: "a\nb".to_owned(), change: add(Some("hunter22"), "*", Role::Read), request: 0 };
    let line = audited(UserChange::KIND, &encode(&change)).unwrap().arguments;
    assert_eq!(serde_json::from_str::<UserChange>(&line).unwrap().change, add(Some("***"), "*", Role::Read));
    assert!(!line.contains("hunter22") && !line.contains('\n'), "{line}");
}

#[test]
fn a_restore_refuses_password_hashes_with_excessive_argon2_costs() {
    let is_imported = |parameters: &str| {
        let password = Some(PasswordHash(format!("$argon2id$v=19${parameters}$c2FsdA$aGFzaA")));
        let user = crate::message::client::ExportedUser {
            name: "ada".to_owned(),
            password,
            grants: Vec::new(),
            access_keys: Vec::new(),
        };
        Users::default().import(&[user], 1).is_ok()
    };
    assert!(is_imported("m=19456,t=2,p=1"));
    assert!(!["m=65537,t=2,p=1", "m=19456,t=7,p=1", "m=19456,t=2", "m=8,t=2,p=1,m=65537"].into_iter().any(is_imported));
}
