//! Users, and the commands on them.

use cartwheel::message::client::{Grant, Password, Role, UserChange, UserDescription, UserEdit, UserList};

use super::{Example, reply, request};

pub fn examples() -> Vec<Example> {
    let change = |label, change| request(label, UserChange { name: "shop".to_owned(), change, request: 4711 });
    let grant = |bucket: &str, role| Grant { bucket: bucket.to_owned(), role };
    let password = || Password("correct horse".to_owned());
    let users = vec![UserDescription {
        name: "admin".to_owned(),
        has_password: false,
        grants: vec![grant("*", Role::Admin)],
        has_old_password: false,
        access_keys: Vec::new(),
    }];
    vec![
        request("without fields", UserList {}),
        reply::<UserList>("a new cluster", users.clone()),
        change("a new user", UserEdit::Add { password: Some(password()), grants: vec![grant("carts", Role::Write)] }),
        change("a new password", UserEdit::Password(password())),
        change("a second password", UserEdit::AddPassword(password())),
        change("the end of the old one", UserEdit::DropOldPassword),
        change("a grant", UserEdit::Grant(grant("*", Role::Read))),
        change("a revocation", UserEdit::Revoke { bucket: "carts".to_owned() }),
        change("a deletion", UserEdit::Delete),
        reply::<UserChange>("as for a query", users),
    ]
}
