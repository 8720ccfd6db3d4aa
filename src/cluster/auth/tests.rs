use super::*;
use crate::message::client::{Get, Grant, Password, RequestError, Role, UserChange, UserEdit};
use crate::message::{Message, encode};
use crate::ring::layout::Epoch;
use crate::ring::layout::{Users, node_of};

const DELETED: crate::time::WallTime = crate::time::WallTime(1000);

fn changed(epoch: &Epoch, name: &str, change: UserEdit) -> Result<Epoch, String> {
    let change = UserChange { name: name.to_owned(), change, request: 0 };
    let password = epoch.metadata.users.check(&change).map_err(|error| error.to_string())?;
    let hash = password.map(|password| PasswordHash(password.0.clone()));
    let change = HashedChange { change, hash, now: DELETED };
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
    let ada = added.metadata.users.of_certificate("ada", DELETED).unwrap();
    let get = |epoch: &Epoch| epoch.metadata.users.authorize(&ada, Get::KIND, Some("carts"));
    assert_eq!(get(&added), Ok(()));
    let with_password = changed(&added, "ada", UserEdit::Password(Password("12345678".to_owned()))).unwrap();
    assert!(with_password.metadata.users.of_certificate("ada", DELETED).is_err());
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

#[test]
fn the_certificate_of_a_deleted_user_does_not_log_in_a_later_user_of_that_name() {
    let mut epoch = first().revised(|metadata| metadata.version = crate::message::hello::VERSION_OF_2_0);
    // Enough deletions to evict the first ones.
    for number in 0..=crate::limits::USERS_MAX + 1 {
        let name = format!("user{number}");
        epoch =
            changed(&changed(&epoch, &name, add(None, "carts", Role::Read)).unwrap(), &name, UserEdit::Delete).unwrap();
    }
    assert_eq!(epoch.metadata.deleted_users.len(), crate::limits::USERS_MAX);
    for name in ["user0", "user99"] {
        let users = changed(&epoch, name, add(None, "carts", Role::Read)).unwrap().metadata.users;
        assert!(users.of_certificate(name, DELETED).unwrap_err().to_string().contains("issue a new one"));
        assert!(users.of_certificate(name, crate::time::WallTime(DELETED.0 + 1)).is_ok());
        assert!(users.of_certificate("admin", crate::time::WallTime(0)).is_ok());
    }
}

#[test]
fn neither_a_namesake_nor_a_user_without_a_role_sees_keys_in_the_slow_log_or_the_status() {
    use crate::bucket::Bucket;
    use crate::message::client::{LargeCollection, RedisStatus, SlowRequest};

    let ring_of = |epoch: &Epoch, id| {
        let bucket = Bucket { id: crate::key::BucketId(id), ..crate::cluster::default_database(0) };
        let mut state = crate::ring::layout::Layout::first(epoch.members.to_vec(), 0).state().clone();
        state.epoch = epoch.revised(|metadata| metadata.buckets = vec![bucket.clone()].into());
        crate::ring::Ring::new(std::sync::Arc::new(crate::ring::layout::Layout::new(state)), [bucket])
    };
    let before = changed(&first(), "ada", add(None, "redis", Role::Read)).unwrap();
    let after =
        changed(&changed(&before, "ada", UserEdit::Delete).unwrap(), "ada", add(None, "carts", Role::Read)).unwrap();
    let (before, after) = (ring_of(&before, 7), ring_of(&after, 8));

    let (key, user) = (Some("secret".to_owned()), Some("ada".to_owned()));
    let mut request = SlowRequest { bucket: "redis".to_owned(), key, user, ..SlowRequest::default() };
    let identities = crate::admission::usage::Identities::of(&request, &before);
    identities.disown(&mut request, &before);
    assert_eq!((request.key.as_deref(), request.user.as_deref()), (Some("secret"), Some("ada")));
    identities.disown(&mut request, &after);
    assert_eq!((request.key, request.user.as_deref()), (None, Some("ada (earlier login)")));

    for (ring, shown) in [(before, "secret"), (after, "(hidden)")] {
        let collection = LargeCollection { database: 0, key: "secret".to_owned(), bytes: 9, limit: 10 };
        let mut status = RedisStatus { large_collections: vec![collection], ..RedisStatus::default() };
        super::redact(&mut status, &ring, &ring.users().of_certificate("ada", DELETED).unwrap());
        assert_eq!(status.large_collections[0].key, shown);
    }
}
