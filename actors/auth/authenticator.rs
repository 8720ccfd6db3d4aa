//! Who a client is, and what the client may do.

use std::collections::BTreeMap;
use std::hash::Hash;
use std::io;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cartwheel::cluster::auth::PasswordHash;
use cartwheel::cluster::auth::check_not_of_nodes;
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::message::client::{Login, Password, RequestError};
use cartwheel::message::hello::Hello;
use cartwheel::message::{Kind, Message};
use cartwheel::node::NodeId;
use cartwheel::ring::Ring;
use cartwheel::ring::layout::{Principal, node_of};
use cartwheel::version::ContextSecret;
use siphasher::sip128::{Hasher128, SipHasher};
use tokio_rustls::rustls;

use super::Caller;
use super::throttle::{FailedLogins, Throttle, Turn};
use crate::cluster::{AskForBuckets, KnownBuckets};
use crate::runtime::tls::{Security, Tls};
use crate::runtime::{ClientMemory, EntropySource, Locked, Passwords, SharedStats, Snapshot, StoreRebuild};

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
    /// Whether a plaintext client is an admin: without TLS, and during the move to TLS.
    accepts_plaintext: bool,
    pub passwords: Passwords,
    pub stats: SharedStats<AuthStats>,
    /// Each login opens an account here.
    pub memory: ClientMemory,
    users: UserSource,
    entropy: Arc<dyn EntropySource>,
    throttle: Throttle,
    failed: FailedLogins,
    /// The keyed digests of each user's verified passwords and hashes, by the `since` of their logins. HTTP clients log
    /// in with every request, and argon2 takes tens of milliseconds.
    verified: Locked<BTreeMap<String, BTreeMap<u32, u128>>>,
    digest_key: OnceLock<SipHasher>,
}

/// A login by password, with the user's credential at the time of the login's turn.
struct Attempt {
    address: IpAddr,
    /// Empty for an unknown name, which stays out of the log: it may be a password.
    name: String,
    passwords: Vec<(PasswordHash, u32)>,
    /// The keyed digest of name, hashes and password.
    credential: u128,
    /// The keyed digest of `credential` and the address.
    guess: u128,
}

impl Authenticator {
    pub fn new(tls: Option<&Tls>, users: UserSource, memory: ClientMemory, entropy: Arc<dyn EntropySource>) -> Self {
        Self {
            is_on: tls.is_some(),
            accepts_plaintext: tls.is_none_or(Tls::accepts_plaintext),
            passwords: Passwords::default(),
            stats: SharedStats::default(),
            memory,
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
            (Security::Plaintext, _) if self.accepts_plaintext => Principal::Anonymous,
            (Security::Plaintext, _) => return Err(RequestError::TlsRequired),
            (_, Some(login)) => {
                self.users.fetch().await?;
                self.by_password(address, login).await?
            }
            (Security::Encrypted { certificate: Some(name), issued }, None) => {
                // A node that asks its seed is no user.
                if node_of(name).is_none() {
                    self.users.fetch().await?;
                }
                let principal = self.users.ring().read().users().of_certificate(name, *issued);
                principal.inspect_err(|error| self.refuse_certificate(address, error))?
            }
            (_, None) => {
                return Err(unauthenticated("give a user and password, or a client certificate"));
            }
        };
        Ok(Caller::new(principal, address, &self.memory))
    }

    /// The user who has an access key, and the key's secret under each accepted cluster secret.
    pub async fn access_key(
        &self,
        id: &str,
        secret: &ContextSecret,
    ) -> Result<Option<(Principal, Vec<String>)>, RequestError> {
        self.users.fetch().await?;
        let ring = self.users.ring().read();
        let Some((name, user)) = ring.users().with_access_key(id) else {
            return Ok(None);
        };
        let secrets = secret.accepted().map(|secret| secret.of_access_key(name, id)).collect();
        Ok(Some((Principal::User { name: name.clone(), since: user.since }, secrets)))
    }

    /// The caller for a principal whose signature a server has verified.
    pub fn signed_in(&self, principal: Principal, address: IpAddr) -> Caller {
        Caller::new(principal, address, &self.memory)
    }

    /// Whether a client can log in. If not, the node asks the members for the users, as a login would: proxies send no
    /// login to a node that is not ready.
    pub fn accepts_logins(self: &Arc<Self>) -> bool {
        if self.accepts_plaintext || self.users.are_known() {
            return true;
        }
        if !self.users.is_fetching.swap(true, Ordering::Relaxed) {
            let authenticator = Arc::clone(self);
            actix_rt::spawn(async move {
                // The next probe asks again.
                let _ = authenticator.users.fetch().await;
                authenticator.users.is_fetching.store(false, Ordering::Relaxed);
            });
        }
        false
    }

    /// Checks that a connection has the certificate of the node that its `Hello` names.
    pub fn check_peer(&self, address: IpAddr, security: &Security, peer: NodeId) -> Result<(), RequestError> {
        match security {
            Security::Plaintext if self.accepts_plaintext => Ok(()),
            Security::Plaintext => Err(RequestError::TlsRequired),
            Security::Encrypted { certificate, .. }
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

    pub fn refuse_certificate(&self, address: IpAddr, cause: &dyn std::error::Error) {
        self.refuse_at_once(address, "certificate", cause);
    }

    /// Counts a failed login, and logs at most one a second for each address: such a login has no penalty.
    pub fn refuse_at_once(&self, address: IpAddr, method: &str, cause: &dyn std::fmt::Display) {
        self.stats.lock().failed_logins += 1;
        let digest = self.digest(address);
        match self.failed.repeat(digest) {
            Some(repeat) if !repeat.is_logged => return,
            Some(_) => {}
            None => self.failed.remember(digest),
        }
        tracing::warn!(target: "audit", %address, %cause, "login by {method} failed");
    }

    /// Checks a request against the permission column of the message table. `bucket` is the bucket that it names.
    pub fn authorize(&self, caller: &Caller, kind: Kind, bucket: Option<&str>) -> Result<(), RequestError> {
        if caller.is_node { Ok(()) } else { self.authorize_principal(&caller.principal, kind, bucket) }
    }

    pub fn authorize_principal(
        &self,
        principal: &Principal,
        kind: Kind,
        bucket: Option<&str>,
    ) -> Result<(), RequestError> {
        check_not_of_nodes(kind, bucket)?;
        if !self.is_on {
            return Ok(());
        }
        let authorized = self.users.ring().read().users().authorize(principal, kind, bucket);
        authorized.inspect_err(|_| self.stats.lock().denied_requests += 1)
    }

    /// Whether the caller's user was deleted, or the password of the caller's login is no longer valid.
    pub fn has_ended(&self, caller: &Caller) -> bool {
        self.is_on && self.users.ring().read().users().authorize(&caller.principal, Hello::KIND, None).is_err()
    }

    async fn by_password(self: &Arc<Self>, address: IpAddr, login: Login) -> Result<Principal, RequestError> {
        // Cached passwords wait for their turn too, or a quick reply would distinguish a correct guess from queued
        // ones.
        let turn = self.throttle.turn(address.into(), self.digest(&login.user)).await.ok_or_else(overloaded)?;
        let attempt = self.attempt(address, &login);
        if let Some(since) = self.remembered(&attempt) {
            return Ok(Principal::User { name: attempt.name, since });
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
        let (name, passwords) = match self.users.ring().read().users().get(user) {
            Some(known) => (user.clone(), known.passwords()),
            None => (String::new(), Vec::new()),
        };
        let hashes: Vec<_> = passwords.iter().map(|(hash, _)| &hash.0).collect();
        let credential = self.digest((user, hashes, &password.0));
        let guess = self.digest((credential, address));
        Attempt { address, name, passwords, credential, guess }
    }

    /// Checks a new guess. A wrong guess keeps its turn until the penalty is over.
    async fn verify(&self, turn: Turn, attempt: Attempt, password: Password) -> Result<Principal, RequestError> {
        // An unknown name takes as long as a wrong password.
        let mut candidates = attempt.passwords.iter().map(|(hash, since)| (Some(hash.clone()), *since));
        for (hash, since) in [candidates.next().unwrap_or_default()].into_iter().chain(candidates) {
            if turn.hash(self.passwords.verify(password.clone(), hash)).await.ok_or_else(overloaded)? {
                self.remember(&attempt, since);
                return Ok(Principal::User { name: attempt.name.clone(), since });
            }
        }
        self.failed.remember(attempt.guess);
        Err(self.refuse(&attempt, true).await)
    }

    async fn refuse(&self, attempt: &Attempt, is_logged: bool) -> RequestError {
        self.stats.lock().failed_logins += 1;
        if is_logged {
            tracing::warn!(target: "audit", user = %attempt.name, address = %attempt.address, "login failed");
        }
        tokio::time::sleep(PENALTY).await;
        unauthenticated("wrong user or password")
    }

    fn remember(&self, attempt: &Attempt, since: u32) {
        let (ring, mut verified) = (self.users.ring().read(), self.verified.lock());
        verified.retain(|name, _| ring.users().get(name).is_some());
        let digests = verified.entry(attempt.name.clone()).or_default();
        digests.retain(|known, _| attempt.passwords.iter().any(|(_, valid)| valid == known));
        digests.insert(since, attempt.credential);
    }

    fn remembered(&self, attempt: &Attempt) -> Option<u32> {
        let verified = self.verified.lock();
        verified
            .get(&attempt.name)?
            .iter()
            .find_map(|(since, digest)| (*digest == attempt.credential).then_some(*since))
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
/// The users that a node logs in. A node with a new store has only the users of a new cluster, among them an `admin`
/// whom its cluster may have deleted.
pub struct UserSource {
    node: NodeId,
    metadata: KnownBuckets,
    rebuild: Arc<StoreRebuild>,
    /// Whether a majority of the members has sent its metadata since the start.
    has_asked: AtomicBool,
    /// Whether a readiness probe is asking the members.
    is_fetching: AtomicBool,
}

impl UserSource {
    pub fn new(node: NodeId, metadata: KnownBuckets, rebuild: Arc<StoreRebuild>) -> Self {
        Self { node, metadata, rebuild, has_asked: AtomicBool::new(false), is_fetching: AtomicBool::new(false) }
    }

    pub(super) fn ring(&self) -> &Snapshot<Ring> {
        &self.metadata.ring
    }

    /// Fails unless the node has the users of its cluster, or gets them now from a majority of the members.
    pub(super) async fn fetch(&self) -> Result<(), RequestError> {
        if self.are_known() {
            return Ok(());
        }
        if !matches!(self.metadata.ask.send(AskForBuckets).await, Ok(Ok(()))) {
            let cause = "its store is new, and it accepts logins once a majority of the members has sent it the users";
            return Err(RequestError::NotServing { node: self.node, cause: cause.to_owned() });
        }
        self.has_asked.store(true, Ordering::Relaxed);
        Ok(())
    }

    fn are_known(&self) -> bool {
        self.has_asked.load(Ordering::Relaxed) || self.has_saved_users()
    }

    /// Whether the stored users are those of the cluster. A complete store alone does not prove this: a node without
    /// slices has a complete store before it has heard from any member.
    fn has_saved_users(&self) -> bool {
        let ring = self.ring().read();
        let has_heard = ring.is_in_epoch(self.node) || ring.layout().state().epoch.metadata.revision > 0;
        has_heard && !self.rebuild.is_rebuilding()
    }
}
