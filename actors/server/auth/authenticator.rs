//! Who a client is, and what the client may do.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cartwheel::auth::{PasswordHash, Principal, User, node_of};
use cartwheel::message::Kind;
use cartwheel::message::client::{Login, Password, RequestError};
use cartwheel::node::NodeId;
use cartwheel::ring::Ring;
use siphasher::sip128::SipHasher;

use super::Caller;
use super::throttle::Throttle;
use crate::runtime::tls::Security;
use crate::runtime::{EntropySource, Locked, Passwords, SharedStats, Snapshot};

/// The delay of the reply to a wrong password.
const PENALTY: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, Default)]
pub struct AuthStats {
    pub failed_logins: u64,
    /// Requests refused for a missing role or an ended login.
    pub denied_requests: u64,
}

pub struct Authenticator {
    /// Whether the node has TLS. Without TLS there are no users, and every client is an admin.
    pub is_on: bool,
    pub passwords: Passwords,
    pub stats: SharedStats<AuthStats>,
    ring: Snapshot<Ring>,
    entropy: Arc<dyn EntropySource>,
    throttle: Throttle,
    /// The keyed digest of each user's last verified password and its hash. HTTP clients log in with every request,
    /// and argon2 takes tens of milliseconds.
    verified: Locked<BTreeMap<String, u128>>,
    digest_key: OnceLock<SipHasher>,
}

impl Authenticator {
    pub fn new(is_on: bool, ring: Snapshot<Ring>, entropy: Arc<dyn EntropySource>) -> Self {
        Self {
            is_on,
            passwords: Passwords::default(),
            stats: SharedStats::default(),
            ring,
            entropy,
            throttle: Throttle::default(),
            verified: Locked::default(),
            digest_key: OnceLock::new(),
        }
    }

    /// Logs a client in by its password, or else by its certificate.
    pub async fn login(
        self: &Arc<Self>,
        address: IpAddr,
        security: &Security,
        login: Option<Login>,
    ) -> Result<Caller, RequestError> {
        let principal = match (security, login) {
            _ if !self.is_on => Principal::Anonymous,
            (Security::Plaintext, _) => return Err(RequestError::TlsRequired),
            (_, Some(login)) => self.by_password(address, login).await?,
            (
                Security::Encrypted {
                    certificate: Some(name),
                },
                None,
            ) => {
                let principal = self.ring.read().users().of_certificate(name);
                principal.inspect_err(|_| self.stats.lock().failed_logins += 1)?
            }
            (_, None) => {
                return Err(unauthenticated(
                    "give a user and password, or a client certificate",
                ));
            }
        };
        Ok(Caller { principal, address })
    }

    /// Checks that a connection has the certificate of the node that its `Hello` names.
    pub fn check_peer(&self, security: &Security, peer: NodeId) -> Result<(), RequestError> {
        match security {
            _ if !self.is_on => Ok(()),
            Security::Plaintext => Err(RequestError::TlsRequired),
            Security::Encrypted { certificate }
                if certificate.as_deref().and_then(node_of) == Some(peer) =>
            {
                Ok(())
            }
            Security::Encrypted { .. } => {
                self.stats.lock().failed_logins += 1;
                Err(unauthenticated(&format!(
                    "a link from {peer} needs the certificate of {peer}"
                )))
            }
        }
    }

    /// Checks a request against the permission column of the message table. `bucket` is the bucket that it names.
    pub fn authorize(
        &self,
        caller: &Caller,
        kind: Kind,
        bucket: Option<&str>,
    ) -> Result<(), RequestError> {
        if !self.is_on {
            return Ok(());
        }
        let authorized = self
            .ring
            .read()
            .users()
            .authorize(&caller.principal, kind, bucket);
        authorized.inspect_err(|_| self.stats.lock().denied_requests += 1)
    }

    async fn by_password(
        self: &Arc<Self>,
        address: IpAddr,
        Login { user, password }: Login,
    ) -> Result<Principal, RequestError> {
        // An unknown name stays out of the log: it may be a password.
        let name = self
            .ring
            .read()
            .users()
            .get(&user)
            .map(|_| user)
            .unwrap_or_default();
        // Verified passwords wait for their turn too, or a quick success would tell a right guess from a queued one.
        let turn = self.throttle.turn((address.into(), name.clone())).await;
        let turn = turn.ok_or(RequestError::Overloaded {
            retry_after_ms: PENALTY.as_millis() as u32,
        })?;
        let (hash, since) = match self.ring.read().users().get(&name) {
            Some(User {
                password, since, ..
            }) => (password.clone(), *since),
            None => (None, 0),
        };
        let digest = hash.as_ref().map(|hash| self.digest(hash, &password));
        if digest.is_some() && self.verified.lock().get(&name).copied() == digest {
            return Ok(Principal::User { name, since });
        }
        // A task of its own keeps the turn even if the client disconnects.
        let own = Arc::clone(self);
        let attempt = actix_rt::spawn(async move {
            let _turn = turn;
            if let (true, Some(digest)) = (own.passwords.verify(password, hash).await, digest) {
                own.remember(&name, digest);
                return Some(Principal::User { name, since });
            }
            own.stats.lock().failed_logins += 1;
            tracing::warn!(target: "audit", user = %name, %address, "login failed");
            tokio::time::sleep(PENALTY).await;
            None
        });
        attempt
            .await
            .ok()
            .flatten()
            .ok_or_else(|| unauthenticated("wrong user or password"))
    }

    fn remember(&self, name: &str, digest: u128) {
        let (ring, mut verified) = (self.ring.read(), self.verified.lock());
        verified.retain(|name, _| ring.users().get(name).is_some());
        verified.insert(name.to_owned(), digest);
    }

    fn digest(&self, PasswordHash(hash): &PasswordHash, Password(password): &Password) -> u128 {
        let key = self.digest_key.get_or_init(|| {
            let mut entropy = self.entropy.fork();
            SipHasher::new_with_keys(entropy.next_u64(), entropy.next_u64())
        });
        key.hash([&**hash, password].concat().as_bytes()).as_u128()
    }
}

fn unauthenticated(cause: &str) -> RequestError {
    RequestError::Unauthenticated {
        cause: cause.to_owned(),
    }
}
