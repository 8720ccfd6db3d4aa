//! `cartwheel cert` with CAs that other tools have made, and in the middle of a rotation.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use tokio::process::Command;

use crate::cluster::directory;
use crate::command::{Ended, program};

async fn cert(home: &Path, words: &str) -> Ended {
    program().current_dir(home).arg("cert").args(words.split(' ')).output().await.unwrap().into()
}

async fn openssl(home: &Path, words: &str) {
    let output = Command::new("sh").current_dir(home).args(["-c", &format!("openssl {words}")]).output().await;
    Ended::from(output.unwrap()).ok();
}

#[tokio::test]
async fn a_rotation_keeps_both_cas_and_a_foreign_key_signs_nothing() {
    let home = directory();
    let (home, text) = (home.path(), |name: &str| fs::read_to_string(home.path().join(name)).unwrap());
    for words in ["ca", "ca --dir new", "node 1 db-1", "node 1 db-1 --ca new"] {
        cert(home, words).await.ok();
    }
    assert!(
        text("node-1/ca.crt").contains(text("ca/ca.crt").trim())
            && text("node-1/ca.crt").contains(text("new/ca.crt").trim())
    );
    fs::copy(home.join("new/ca.key"), home.join("ca/ca.key")).unwrap();
    assert!(cert(home, "client shop").await.failed(3).contains("the key of no certificate"));
    fs::write(home.join("ca/ca.crt"), text("ca/ca.crt") + &text("new/ca.crt")).unwrap();
    cert(home, "client shop").await.ok();
}

#[tokio::test]
async fn a_key_is_written_through_no_symbolic_link() {
    let home = directory();
    let (home, stolen) = (home.path(), home.path().join("stolen"));
    fs::create_dir(home.join("ca")).unwrap();
    symlink(&stolen, home.join("ca/ca.key.new")).unwrap();
    cert(home, "ca").await.ok();
    assert!(!stolen.exists());
}

#[tokio::test]
#[ignore = "needs openssl: `make test` runs it where that works"]
async fn a_ca_that_cannot_sign_is_refused_with_advice_with_openssl() {
    let home = directory();
    let home = home.path();
    fs::create_dir(home.join("ca")).unwrap();
    let self_signed = |subject| {
        format!(
            "req -x509 -new -key ca/ca.key -subj {subject} -out ca/ca.crt -addext basicConstraints=critical,CA:TRUE"
        )
    };
    openssl(home, "ecparam -name prime256v1 -genkey -noout -out ca/ca.key").await;
    openssl(home, &self_signed("/CN=ca")).await;
    let refused = cert(home, "client shop").await.failed(3);
    let repair = refused.split_once("`openssl ").unwrap().1.split_once('`').unwrap().0;
    openssl(home, repair).await;
    fs::rename(home.join("new.key"), home.join("ca/ca.key")).unwrap();
    cert(home, "client shop").await.ok();
    openssl(home, &self_signed("/DC=com/DC=example/CN=ca")).await;
    assert!(cert(home, "client other").await.failed(3).contains("repeat a part") && !home.join("other").exists());
}
