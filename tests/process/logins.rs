//! Wrong passwords from an address that several clients share, and the rotation of a password.

use std::sync::{Arc, Mutex};

use cartwheel_client::{Password, Role, UserEdit};
use futures::future::join_all;

use crate::http::{address_of, basic, send};
use crate::secure::{PASSWORD, Secure};

/// The statuses of simultaneous logins at node 1, each on a new connection.
async fn statuses<const N: usize>(secure: &Secure, logins: [(&str, &str); N]) -> Vec<u16> {
    let address = address_of(&secure.cluster.endpoint(1));
    join_all(logins.map(async |(user, password)| {
        let login = basic(user, password);
        send(&secure.tls, &address, "GET /metrics", &[&login], b"").await.status
    }))
    .await
}

#[tokio::test]
async fn a_repeated_wrong_password_delays_no_other_login_of_its_user() {
    let secure = Secure::start().await;
    secure.add("shop", None).await;
    let mut logins = [("shop", "stale password"); 9];
    assert_eq!(statuses(&secure, [logins[0]]).await, [401]);
    // If each repeat took a turn of a second, all but two of these logins would time out with 503.
    logins[8].1 = PASSWORD;
    assert_eq!(statuses(&secure, logins).await, [&[401; 8][..], &[200]].concat());
}

#[tokio::test]
async fn logins_of_unknown_users_are_throttled_like_those_of_known_users() {
    let secure = Secure::start().await;
    let names = ["ada", "bob", "cy", "dee"].map(|name| (name, PASSWORD));
    assert_eq!(statuses(&secure, names).await, [401; 4]);
    // Guesses at one unknown name queue up like guesses at a user.
    let guesses = ["1", "2", "3", "4", "5", "6"].map(|guess| ("ada", guess));
    assert!(statuses(&secure, guesses).await.contains(&503));
}

#[tokio::test]
async fn a_password_is_rotated_without_a_failed_request() {
    const NEW: &str = "battery staple";
    let secure = Secure::start().await;
    secure.add("shop", Some((Role::Write, "default"))).await;
    let vault = Arc::new(Mutex::new(PASSWORD));
    let secret = Arc::clone(&vault);
    let credentials = move || std::future::ready(Ok(("shop".to_owned(), (*secret.lock().unwrap()).to_owned())));
    let bucket = secure.builder(1).login_with(credentials).build().await.unwrap().bucket("default");

    let add = || UserEdit::AddPassword(Password(NEW.to_owned()));
    secure.admin.change_user("shop", add()).await.unwrap();
    assert!(secure.admin.change_user("shop", add()).await.unwrap_err().to_string().contains("has two passwords"));
    assert_eq!(statuses(&secure, [("shop", PASSWORD), ("shop", NEW)]).await, [200, 200]);
    bucket.replace("key", "with the old password").await.unwrap();

    *vault.lock().unwrap() = NEW;
    secure.admin.change_user("shop", UserEdit::DropOldPassword).await.unwrap();
    assert!(!bucket.put("other", "with the new password").await.unwrap().in_doubt);
    assert_eq!(statuses(&secure, [("shop", NEW), ("shop", PASSWORD)]).await, [200, 401]);
}
