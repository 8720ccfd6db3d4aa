//! Password hashes: argon2id with 19 MiB and two passes (RFC 9106; the parameters that OWASP recommends).

use std::sync::Arc;

use argon2::password_hash::phc::{self, Output, Salt};
use argon2::{Algorithm, Argon2, Block, Params, Version};
use cartwheel::cluster::auth::PasswordHash;
use cartwheel::message::client::Password;
use tokio::sync::Mutex;

/// Computes one hash at a time, on a thread of its own: a flood of logins takes one core and 19 MiB, and no shard.
///
/// All hashes use the same memory, because an allocator may keep each freed block of this size.
#[derive(Clone, Default)]
pub struct Passwords(Arc<Mutex<Vec<Block>>>);

impl Passwords {
    /// Hashes a password into a PHC string; `None` if the node is stopping.
    pub async fn hash(&self, password: Password, salt: [u8; 16]) -> Option<PasswordHash> {
        let (params, salt) = (Params::DEFAULT, Salt::new(&salt).ok()?);
        let (m, t, p) = (params.m_cost(), params.t_cost(), params.p_cost());
        let output = self.compute(password, salt, params).await?;
        Some(PasswordHash(format!("$argon2id$v=19$m={m},t={t},p={p}${salt}${output}")))
    }

    /// Whether the password has this hash. Without a hash the check takes as long, and fails.
    pub async fn verify(&self, password: Password, hash: Option<PasswordHash>) -> bool {
        let parse = |PasswordHash(hash)| {
            let hash = phc::PasswordHash::new(&hash).ok()?;
            Some((hash.salt?, Params::try_from(&hash).ok()?, hash.hash?))
        };
        let Some((salt, params, expected)) = hash.and_then(parse) else {
            self.hash(password, [0; 16]).await;
            return false;
        };
        // Outputs are compared in constant time.
        self.compute(password, salt, params).await == Some(expected)
    }

    async fn compute(&self, Password(password): Password, salt: Salt, params: Params) -> Option<Output> {
        // The thread holds the lock, because it continues if the caller stops waiting.
        let mut memory = Arc::clone(&self.0).lock_owned().await;
        let work = tokio::task::spawn_blocking(move || {
            memory.resize(params.block_count(), Block::default());
            let (argon2, mut output) = (Argon2::new(Algorithm::Argon2id, Version::V0x13, params), [0; 32]);
            argon2.hash_password_into_with_memory(password.as_bytes(), &salt, &mut output, &mut memory[..]).ok()?;
            Output::new(&output).ok()
        });
        work.await.ok()?
    }
}

#[cfg(test)]
mod tests {
    use argon2::PasswordVerifier;

    use super::*;

    #[tokio::test]
    async fn a_hash_is_standard_argon2id_and_fits_only_its_password() {
        let (passwords, password) = (Passwords::default(), |text: &str| Password(text.to_owned()));
        let hash = passwords.hash(password("right"), [7; 16]).await.unwrap();
        Argon2::default().verify_password(b"right", &phc::PasswordHash::new(&hash.0).unwrap()).unwrap();
        assert!(passwords.verify(password("right"), Some(hash.clone())).await);
        assert!(!passwords.verify(password("wrong"), Some(hash)).await);
        assert!(!passwords.verify(password("right"), None).await);
    }
}
