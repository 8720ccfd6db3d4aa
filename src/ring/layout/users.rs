//! The users of a cluster, as its metadata stores them.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::failpoints::{self, PlantedBug};
use crate::limits::BUCKET_NAME_LEN_MAX;
use crate::message::client::{ALL_BUCKETS, AccessKey, Grant, PasswordHash, RequestError, Role, UserDescription};
use crate::message::{Kind, Permission};
use crate::node::NodeId;
use crate::time::WallTime;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    /// `None` if the user logs in with a client certificate.
    pub password: Option<PasswordHash>,
    /// The metadata revision that added the user or set the password. Logins from before that revision have ended.
    pub since: u32,
    /// The previous password with its `since`, while it is valid too.
    pub old_password: Option<(PasswordHash, u32)>,
    /// Roles by the name of the bucket, or by `*`.
    pub roles: BTreeMap<String, Role>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")] // Only in maps.
    pub access_keys: Vec<String>,
    /// When an earlier user of this name was deleted, in milliseconds since 1970. A certificate from before is that user's.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub certificates_after_ms: Option<u64>,
}

impl User {
    pub(crate) fn new(password: Option<PasswordHash>, since: u32, roles: BTreeMap<String, Role>) -> Self {
        Self { password, since, old_password: None, roles, access_keys: Vec::new(), certificates_after_ms: None }
    }

    /// The valid passwords, newest first, each with the `since` of its logins.
    pub fn passwords(&self) -> Vec<(PasswordHash, u32)> {
        self.password.clone().map(|hash| (hash, self.since)).into_iter().chain(self.old_password.clone()).collect()
    }

    pub(crate) fn has(&self, role: Role, bucket: &str) -> bool {
        let granted = |bucket| self.roles.get(bucket).is_some_and(|own| own.includes(role));
        granted(ALL_BUCKETS) || granted(bucket)
    }

    pub fn grants(&self) -> Vec<Grant> {
        let grant = |(bucket, role): (&String, &Role)| Grant { bucket: bucket.clone(), role: *role };
        self.roles.iter().map(grant).collect()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Users(pub(crate) BTreeMap<String, User>);

impl Default for Users {
    /// A new cluster has the user `admin`, who logs in with a client certificate.
    fn default() -> Self {
        let roles = BTreeMap::from([(ALL_BUCKETS.to_owned(), Role::Admin)]);
        let admin = User::new(None, 0, roles);
        Self(BTreeMap::from([(Self::FIRST.to_owned(), admin)]))
    }
}

impl Users {
    /// The name of a new cluster's only user.
    pub const FIRST: &str = "admin";

    pub fn get(&self, name: &str) -> Option<&User> {
        self.0.get(name)
    }

    pub fn describe(&self) -> Vec<UserDescription> {
        let describe = |(name, user): (&String, &User)| UserDescription {
            name: name.clone(),
            has_password: user.password.is_some(),
            has_old_password: user.old_password.is_some(),
            grants: user.grants(),
            access_keys: user.access_keys.iter().map(|id| AccessKey { id: id.clone(), secret: None }).collect(),
        };
        self.0.iter().map(describe).collect()
    }

    /// The user who owns an access key, with that user's name.
    pub fn with_access_key(&self, id: &str) -> Option<(&String, &User)> {
        self.0.iter().find(|(_, user)| user.access_keys.iter().any(|key| key == id))
    }

    /// The node or user that a verified certificate with this common name, issued at this time, logs in.
    pub fn of_certificate(&self, common_name: &str, issued: WallTime) -> Result<Principal, RequestError> {
        if let Some(node) = node_of(common_name) {
            return Ok(Principal::Node(node));
        }
        match self.get(common_name) {
            Some(User { password: None, certificates_after_ms: Some(deleted_ms), .. }) if issued.0 <= *deleted_ms => {
                Err(RequestError::Unauthenticated {
                    cause: format!(
                        "the certificate is older than the deletion of an earlier user {common_name}: issue a new one"
                    ),
                })
            }
            Some(User { password: None, since, .. }) => {
                Ok(Principal::User { name: common_name.to_owned(), since: *since })
            }
            _ => Err(RequestError::Unauthenticated {
                cause: format!("{common_name:?} is not a user who logs in with a certificate"),
            }),
        }
    }

    /// Checks that a client may send a message of this kind. `bucket` is the bucket that the message names.
    ///
    /// Every request is checked against the current users, so a revocation reaches open connections.
    pub fn authorize(&self, principal: &Principal, kind: Kind, bucket: Option<&str>) -> Result<(), RequestError> {
        let user = match principal {
            Principal::Anonymous => return Ok(()),
            Principal::Node(_) => None,
            Principal::User { name, since } => Some(self.logged_in(name, *since)?),
        };
        // A kind outside the message table needs `Write`, since an extension can read and write every bucket.
        let role = match kind.entry().map_or(Permission::Write, |entry| entry.permission) {
            // For `OfItems`, the handler authorizes each item, and for `OfExtension` the request in the message.
            Permission::Open | Permission::Monitor | Permission::OfItems | Permission::OfExtension => return Ok(()),
            Permission::Join if user.is_none() => return Ok(()),
            Permission::Peer => return Err(RequestError::UnknownKind { kind: kind.0 }),
            Permission::Read => Role::Read,
            Permission::Write if failpoints::is_planted(PlantedBug::LetReadersWrite) => Role::Read,
            Permission::Write => Role::Write,
            Permission::Backup => Role::Backup,
            Permission::Admin | Permission::Join => Role::Admin,
        };
        let bucket = bucket.unwrap_or(ALL_BUCKETS);
        if user.is_some_and(|user| user.has(role, bucket)) {
            return Ok(());
        }
        Err(RequestError::Forbidden {
            user: principal.to_string(),
            role,
            bucket: bucket.chars().take(BUCKET_NAME_LEN_MAX).collect(),
        })
    }

    /// The user of a login made with the credentials of revision `since`. Fails if the user or that password is gone.
    fn logged_in(&self, name: &str, since: u32) -> Result<&User, RequestError> {
        let user = self
            .get(name)
            .filter(|user| user.since == since || user.old_password.as_ref().is_some_and(|old| old.1 == since));
        user.ok_or_else(|| RequestError::Unauthenticated {
            cause: format!("{name} was deleted, or has a new password: log in again"),
        })
    }
}
/// The authenticated sender of requests.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Principal {
    /// Any client of a cluster without TLS.
    Anonymous,
    /// The holder of a node's certificate.
    Node(NodeId),
    User {
        name: String,
        /// [`User::since`](super::User::since) at the time of the login.
        since: u32,
    },
}

impl fmt::Display for Principal {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            // No user's name has parentheses.
            Self::Anonymous => out.write_str("(anonymous)"),
            Self::Node(node) => node.fmt(out),
            Self::User { name, .. } => out.write_str(name),
        }
    }
}

/// The node that a certificate's common name stands for: `node-3` is node 3.
pub fn node_of(common_name: &str) -> Option<NodeId> {
    let node = NodeId(common_name.strip_prefix("node-")?.parse().ok()?);
    // "node-03" and "node-+3" parse too, but are names of users.
    (node.to_string() == common_name).then_some(node)
}

/// The sender of a command, and the permission that the command needs.
#[derive(Clone, Debug)]
pub struct Authority {
    pub principal: Principal,
    pub kind: Kind,
    /// The bucket that the command names.
    pub bucket: Option<String>,
}
