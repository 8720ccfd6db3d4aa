//! Who a client is, and what the client may do.

use std::collections::BTreeMap;
use std::hash::Hash;
use std::io;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cartwheel::auth::{PasswordHash, Principal, User, node_of};
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::message::Kind;
use cartwheel::message::client::{Login, Password, RequestError};
use cartwheel::node::NodeId;
use siphasher::sip128::{Hasher128, SipHasher};
use tokio_rustls::rustls;

use super::Caller;
use super::UserSource;
use super::failed_logins::FailedLogins;
use super::throttle::{Throttle, Turn};
use crate::runtime::tls::Security;
use crate::runtime::{EntropySource, Locked, Passwords, SharedStats};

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
    users: UserSource,
    entropy: Arc<dyn EntropySource>,
    throttle: Throttle,
    failed: FailedLogins,
    /// The keyed digest of each user's last verified password and its hash. HTTP clients log in with every request,
    /// and argon2 takes tens of milliseconds.
    verified: Locked<BTreeMap<String, u128>>,
    digest_key: OnceLock<SipHasher>,
}

/// A login by password, with the user's credential at the time of the login's turn.
struct Attempt {
    address: IpAddr,
    /// Empty for an unknown name, which stays out of the log: it may be a password.
    name: String,
    hash: Option<PasswordHash>,
    since: u32,
    /// The keyed digest of name, hash and password.
    credential: u128,
    /// The keyed digest of `credential` and the address.
    guess: u128,
}

impl Authenticator {
    pub fn new(is_on: bool, users: UserSource, entropy: Arc<dyn EntropySource>) -> Self {
        Self {
            is_on,
            passwords: Passwords::default(),
            stats: SharedStats::default(),
            users,
            entropy,
            throttle: Throttle::default(),
            failed: FailedLogins::default(),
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
            (_, Some(login)) => {
                self.users.fetch().await?;
                self.by_password(address, login).await?
            }
            (Security::Encrypted { certificate: Some(name) }, None) => {
                // A node that asks its seed is no user.
                if node_of(name).is_none() {
                    self.users.fetch().await?;
                }
                let principal = self.users.ring().read().users().of_certificate(name);
                principal.inspect_err(|error| self.refuse_certificate(address, error))?
            }
            (_, None) => {
                return Err(unauthenticated("give a user and password, or a client certificate"));
            }
        };
        Ok(Caller { principal, address })
    }

    /// Checks that a connection has the certificate of the node that its `Hello` names.
    pub fn check_peer(&self, address: IpAddr, security: &Security, peer: NodeId) -> Result<(), RequestError> {
        match security {
            _ if !self.is_on => Ok(()),
            Security::Plaintext => Err(RequestError::TlsRequired),
            Security::Encrypted { certificate }
                if certificate.as_deref().and_then(node_of) == Some(peer)
                    || failpoints::is_planted(PlantedBug::AcceptAnyCertificate) =>
            {
                Ok(())
            }
            Security::Encrypted { .. } => {
                let error = unauthenticated(&format!("a link from {peer} needs the certificate of {peer}"));
                self.refuse_certificate(address, &error);
                Err(error)
            }
        }
    }

    /// Logs a failed TLS handshake; as a failed login if the client's certificate was refused.
    pub fn audit_handshake(&self, address: IpAddr, error: &io::Error) {
        match error.get_ref().and_then(|cause| cause.downcast_ref()) {
            Some(rustls::Error::InvalidCertificate(_)) => self.refuse_certificate(address, error),
            _ => tracing::debug!(%error, "TLS handshake failed"),
        }
    }

    /// Counts a failed login, and logs at most one a second for each address: such a login has no penalty.
    pub fn refuse_certificate(&self, address: IpAddr, cause: &dyn std::error::Error) {
        self.stats.lock().failed_logins += 1;
        let digest = self.digest(address);
        match self.failed.repeat(digest) {
            Some(repeat) if !repeat.is_logged => return,
            Some(_) => {}
            None => self.failed.remember(digest),
        }
        tracing::warn!(target: "audit", %address, %cause, "login by certificate failed");
    }

    /// Checks a request against the permission column of the message table. `bucket` is the bucket that it names.
    pub fn authorize(&self, caller: &Caller, kind: Kind, bucket: Option<&str>) -> Result<(), RequestError> {
        if !self.is_on {
            return Ok(());
        }
        let authorized = self.users.ring().read().users().authorize(&caller.principal, kind, bucket);
        authorized.inspect_err(|_| self.stats.lock().denied_requests += 1)
    }

    async fn by_password(self: &Arc<Self>, address: IpAddr, login: Login) -> Result<Principal, RequestError> {
        // Remembered passwords wait for their turn too, or a quick reply would tell them from queued guesses.
        let turn = self.throttle.turn(address.into(), self.digest(&login.user));
        let turn = turn.await.ok_or_else(overloaded)?;
        let attempt = self.attempt(address, &login);
        if self.verified.lock().get(&attempt.name) == Some(&attempt.credential) {
            let Attempt { name, since, .. } = attempt;
            return Ok(Principal::User { name, since });
        }
        if let Some(repeat) = self.failed.repeat(attempt.guess) {
            drop(turn);
            return Err(self.refuse(&attempt, repeat.is_logged).await);
        }
        // A task of its own keeps the turn even if the client disconnects.
        let own = Arc::clone(self);
        let checked = actix_rt::spawn(async move { own.verify(turn, attempt, login.password).await });
        checked.await.map_err(|_| overloaded())?
    }

    fn attempt(&self, address: IpAddr, Login { user, password }: &Login) -> Attempt {
        let (name, hash, since) = match self.users.ring().read().users().get(user) {
            Some(User { password, since, .. }) => (user.clone(), password.clone(), *since),
            None => (String::new(), None, 0),
        };
        let credential = self.digest((user, hash.as_ref().map(|hash| &hash.0), &password.0));
        let guess = self.digest((credential, address));
        Attempt { address, name, hash, since, credential, guess }
    }

    /// Checks a new guess. A wrong guess keeps its turn until the penalty is over.
    async fn verify(&self, turn: Turn, attempt: Attempt, password: Password) -> Result<Principal, RequestError> {
        let is_right = turn.hash(self.passwords.verify(password, attempt.hash.clone()));
        if !is_right.await.ok_or_else(overloaded)? {
            self.failed.remember(attempt.guess);
            return Err(self.refuse(&attempt, true).await);
        }
        self.remember(&attempt.name, attempt.credential);
        let Attempt { name, since, .. } = attempt;
        Ok(Principal::User { name, since })
    }

    async fn refuse(&self, attempt: &Attempt, is_logged: bool) -> RequestError {
        self.stats.lock().failed_logins += 1;
        if is_logged {
            tracing::warn!(target: "audit", user = %attempt.name, address = %attempt.address, "login failed");
        }
        tokio::time::sleep(PENALTY).await;
        unauthenticated("wrong user or password")
    }

    fn remember(&self, name: &str, digest: u128) {
        let (ring, mut verified) = (self.users.ring().read(), self.verified.lock());
        verified.retain(|name, _| ring.users().get(name).is_some());
        verified.insert(name.to_owned(), digest);
    }

    fn digest(&self, value: impl Hash) -> u128 {
        let mut hasher = *self.digest_key.get_or_init(|| {
            let mut entropy = self.entropy.fork();
            SipHasher::new_with_keys(entropy.next_u64(), entropy.next_u64())
        });
        value.hash(&mut hasher);
        hasher.finish128().as_u128()
    }
}

fn overloaded() -> RequestError {
    RequestError::Overloaded { retry_after_ms: PENALTY.as_millis() as u32 }
}

fn unauthenticated(cause: &str) -> RequestError {
    RequestError::Unauthenticated { cause: cause.to_owned() }
}
