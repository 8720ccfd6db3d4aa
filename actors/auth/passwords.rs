//! Password hashes: argon2id with 19 MiB and two passes (RFC 9106; the parameters that OWASP recommends).

use std::sync::Arc;

use argon2::Argon2;
use argon2::password_hash::{PasswordHasher, PasswordVerifier, phc};
use cartwheel::auth::PasswordHash;
use cartwheel::message::client::Password;
use tokio::sync::Semaphore;

/// Computes one hash at a time, on a thread of its own: a flood of logins takes one core and 19 MiB, and no shard.
#[derive(Clone, Debug)]
pub struct Passwords(Arc<Semaphore>);

impl Default for Passwords {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(1)))
    }
}

impl Passwords {
    /// `None` if the node is stopping.
    pub async fn hash(&self, Password(password): Password, salt: [u8; 16]) -> Option<PasswordHash> {
        let hash =
            self.run(move || Argon2::default().hash_password_with_salt(password.as_bytes(), &salt));
        let hash: phc::PasswordHash = hash.await?.ok()?;
        Some(PasswordHash(hash.to_string()))
    }

    /// Whether the password has this hash. Without a hash the check takes as long, and fails.
    pub async fn verify(&self, password: Password, hash: Option<PasswordHash>) -> bool {
        let Some(PasswordHash(hash)) = hash else {
            self.hash(password, [0; 16]).await;
            return false;
        };
        let verify = move || {
            let hash = phc::PasswordHash::new(&hash);
            hash.is_ok_and(|hash| {
                Argon2::default()
                    .verify_password(password.0.as_bytes(), &hash)
                    .is_ok()
            })
        };
        self.run(verify).await.unwrap_or(false)
    }

    async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
        let permit = Arc::clone(&self.0).acquire_owned().await.ok()?;
        // The thread holds the permit, because it continues if the caller stops waiting.
        let work = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            work()
        });
        work.await.ok()
    }
}
