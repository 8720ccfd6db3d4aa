//! A storage whose files are encrypted with age (age-encryption.org/v1), and authenticated.
//!
//! Anyone who knows the public key can write an age file. So each plaintext ends with an HMAC-SHA256 of the file's name
//! and content, under the secret key: nobody else can forge a manifest, or give an old one a newer name.

use std::cell::Cell;
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;

use age::pq;
use age::secrecy::ExposeSecret;
use bytes::Bytes;
use cartwheel_backup::{Files, Storage};
use futures::future::LocalBoxFuture;
use ring::hmac;
use tokio::task::spawn_blocking;

const TAG_LEN: usize = 32;

pub struct Encrypted {
    storage: Rc<dyn Storage>,
    key: Arc<Key>,
    /// Whether a file has shown that the key is the right one.
    has_opened: Cell<bool>,
}

struct Key {
    identity: pq::Identity,
    recipient: pq::Recipient,
    authentication: hmac::Key,
}

/// Writes a new key file, and never replaces one.
pub fn create_key(path: &Path) -> io::Result<()> {
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(path)?;
    let key = pq::Identity::generate().to_string();
    writeln!(file, "# The key of Cartwheel backups. Without it, they can't be restored.\n{}", key.expose_secret())?;
    file.sync_all()?;
    File::open(path.with_file_name("."))?.sync_all()
}

impl Encrypted {
    pub fn open(storage: Rc<dyn Storage>, key_file: &Path) -> io::Result<Self> {
        let text = crate::files::read_text(key_file)?;
        let lines: Vec<&str> =
            text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#')).collect();
        let identity: Option<pq::Identity> = <[&str; 1]>::try_from(lines).ok().and_then(|[line]| line.parse().ok());
        let identity = identity.ok_or_else(|| io::Error::other("it must hold one key of `cartwheel backup key`"))?;
        let authentication = hmac::Key::new(hmac::HMAC_SHA256, identity.to_string().expose_secret().as_bytes());
        Ok(Self {
            storage,
            key: Arc::new(Key { recipient: identity.to_public(), identity, authentication }),
            has_opened: Cell::new(false),
        })
    }

    async fn open_file(&self, file: &str) -> io::Result<Bytes> {
        let (sealed, key, file) = (self.storage.read(file).await?, Arc::clone(&self.key), file.to_owned());
        spawn_blocking(move || key.open(&file, &sealed)).await?.inspect(|_| self.has_opened.set(true))
    }

    /// Whether the key decrypts a manifest, or has already decrypted another file.
    async fn has_right_key(&self) -> io::Result<bool> {
        for file in self.storage.list("manifests").await?.keys() {
            if self.has_opened.get() || self.open_file(file).await.is_ok() {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

impl Storage for Encrypted {
    fn read<'a>(&'a self, file: &'a str) -> LocalBoxFuture<'a, io::Result<Bytes>> {
        Box::pin(async move {
            match self.open_file(file).await {
                // Don't report a wrong key as damage: a backup would skip all manifests, and they could be deleted.
                Err(error) if error.kind() == ErrorKind::InvalidData && !self.has_right_key().await? => {
                    Err(io::Error::other(
                        "no manifest here decrypts with this key: give the key of this target, or none if the target is not encrypted",
                    ))
                }
                read => read,
            }
        })
    }

    fn write<'a>(&'a self, file: &'a str, bytes: Bytes) -> LocalBoxFuture<'a, io::Result<u64>> {
        Box::pin(async move {
            let (key, name) = (Arc::clone(&self.key), file.to_owned());
            self.storage.write(file, spawn_blocking(move || key.seal(&name, bytes)).await??).await
        })
    }

    fn remove<'a>(&'a self, file: &'a str) -> LocalBoxFuture<'a, io::Result<()>> {
        self.storage.remove(file)
    }

    fn list<'a>(&'a self, folder: &'a str) -> LocalBoxFuture<'a, io::Result<Files>> {
        self.storage.list(folder)
    }
}

impl Key {
    fn seal(&self, file: &str, bytes: Bytes) -> io::Result<Bytes> {
        let tag = self.tag(file, &bytes);
        let mut plaintext = Vec::from(bytes);
        plaintext.extend_from_slice(tag.as_ref());
        Ok(age::encrypt(&self.recipient, &plaintext).map_err(io::Error::other)?.into())
    }

    fn open(&self, file: &str, sealed: &[u8]) -> io::Result<Bytes> {
        let plaintext = age::decrypt(&self.identity, sealed);
        let mut content =
            Bytes::from(plaintext.map_err(|_| io::Error::new(ErrorKind::InvalidData, "it does not decrypt"))?);
        let tag = content.split_off(content.len().saturating_sub(TAG_LEN));
        // Compare the HMACs of the two tags, since `verify` does so in constant time.
        let expected = hmac::sign(&self.authentication, self.tag(file, &content).as_ref());
        match hmac::verify(&self.authentication, &tag, expected.as_ref()) {
            Ok(()) => Ok(content),
            Err(_) => Err(io::Error::new(ErrorKind::InvalidData, "it was not written under this name with this key")),
        }
    }

    fn tag(&self, file: &str, content: &[u8]) -> hmac::Tag {
        let mut context = hmac::Context::with_key(&self.authentication);
        [&(file.len() as u64).to_be_bytes(), file.as_bytes(), content]
            .into_iter()
            .for_each(|part| context.update(part));
        context.sign()
    }
}
