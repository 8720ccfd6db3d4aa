//! Users and their roles.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The bucket name of a grant on all buckets, and on the cluster itself.
pub const ALL_BUCKETS: &str = "*";

/// What a user may do with a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Get and list.
    Read,
    /// Put and delete.
    Write,
    /// Create the bucket. On all buckets: change the cluster, its jobs and its users.
    Admin,
    /// Read, and back up the cluster with its password hashes. Granted only on all buckets.
    Backup,
}

impl Role {
    /// Whether this role allows all that `other` allows.
    pub fn includes(self, other: Self) -> bool {
        self == other || self == Self::Admin || other == Self::Read
    }
}

impl fmt::Display for Role {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Admin => "admin",
            Self::Backup => "backup",
        })
    }
}

/// A role on a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Grant {
    /// The name of a bucket, which need not exist yet, or `*` for all buckets.
    pub bucket: String,
    pub role: Role,
}

/// A password in clear. `Debug` does not show it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(transparent)]
pub struct Password(pub String);

impl fmt::Debug for Password {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("…")
    }
}

/// An argon2id hash with its salt and parameters, as a PHC string. `Debug` does not show it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct PasswordHash(pub String);

impl fmt::Debug for PasswordHash {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("…")
    }
}

/// The name and password of a user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Login {
    pub user: String,
    pub password: Password,
}

/// Requests all users.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserList {}

/// Adds, changes or deletes a user. Needs a majority of the members. The reply lists all users afterwards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct UserChange {
    pub name: String,
    pub change: UserEdit,
    /// A random number that is the same in all attempts of the command, so that it takes effect once; zero for none.
    #[serde(default)]
    pub request: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum UserEdit {
    Add {
        /// Without a password, the user logs in with a client certificate whose common name is the user's name.
        password: Option<Password>,
        grants: Vec<Grant>,
    },
    /// Sets the password, and ends the user's logins. A certificate no longer logs the user in.
    Password(Password),
    /// Sets the password, and keeps the present one valid as the old password, with its logins.
    AddPassword(Password),
    /// Drops the old password, and ends its logins.
    DropOldPassword,
    /// Sets the user's role on a bucket.
    Grant(Grant),
    /// Removes the user's role on a bucket; `*` removes all roles of the user.
    Revoke {
        bucket: String,
    },
    Delete,
    /// Adds an access key for the DynamoDB API, with an id of 20 random capital letters and digits. The reply has the
    /// key's secret.
    AddAccessKey {
        id: String,
    },
    DeleteAccessKey {
        id: String,
    },
}

/// A credential for the signatures of the DynamoDB API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AccessKey {
    pub id: String,
    /// Only in the reply to the change that adds the key.
    pub secret: Option<Password>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct UserDescription {
    pub name: String,
    /// False if the user logs in with a client certificate.
    pub has_password: bool,
    /// Whether the previous password is valid too.
    pub has_old_password: bool,
    pub grants: Vec<Grant>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")] // Only in maps.
    pub access_keys: Vec<AccessKey>,
}
