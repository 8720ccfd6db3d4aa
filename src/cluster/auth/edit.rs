//! Changes of users.

use std::collections::{BTreeMap, BTreeSet};

use super::PasswordHash;
use crate::bucket::{is_bucket_name, is_plain_name};
use crate::limits::{ACCESS_KEYS_MAX, GRANTS_MAX, PASSWORD_LEN_MAX, PASSWORD_LEN_MIN, USERS_MAX};
use crate::message::client::{ALL_BUCKETS, ExportedUser, Grant, Password, RequestError, Role, UserChange, UserEdit};
use crate::message::hello::VERSION_OF_2_0;
use crate::ring::layout::{Epoch, Metadata};
use crate::ring::layout::{User, Users, node_of};
use crate::time::WallTime;

/// The most memory in KiB, passes and lanes of an imported hash: about three times those of a node's own hashes.
const HASH_COSTS_MAX: [(&str, u32); 3] = [("m=", 65_536), ("t=", 6), ("p=", 4)];
const HASH_LEN_MAX: usize = 256;

/// Stands for all deleted users that the metadata has had no room for, with the latest of their times. It is no name.
const EVICTED: &str = "*";

/// A change with the hash of its password, if it sets one.
#[derive(Debug)]
pub struct HashedChange {
    pub change: UserChange,
    pub hash: Option<PasswordHash>,
    /// The cluster time of the command.
    pub now: WallTime,
}

impl Users {
    /// Checks a change once, before its first proposal. Returns the password that the caller has to hash.
    pub fn check<'a>(
        &self,
        UserChange { name, change, .. }: &'a UserChange,
    ) -> Result<Option<&'a Password>, RequestError> {
        if !is_plain_name(name) || node_of(name).is_some() {
            return Err(bad("a name has 1 to 64 letters, digits, '-', '_' or '.', and is not the name of a node"));
        }
        match (change, self.get(name)) {
            (UserEdit::Add { grants, .. }, _) if grants.len() > GRANTS_MAX => Err(too_many_grants()),
            (UserEdit::Add { password, grants }, _) => {
                grants.iter().try_for_each(check_grant)?;
                password.as_ref().map(check_password).transpose()
            }
            (_, None) => Err(missing(name)),
            (UserEdit::Password(_), _) if self.is_last_certificate_admin(name) => Err(bad(format!(
                "{name} is the only admin who logs in by certificate, and so the way in if passwords are lost: add another user with a password"
            ))),
            (UserEdit::Password(password) | UserEdit::AddPassword(password), _) => check_password(password).map(Some),
            (UserEdit::Grant(Grant { bucket, role }), Some(user))
                if bucket != ALL_BUCKETS
                    && user.roles.get(ALL_BUCKETS).is_some_and(|all| all != role && all.includes(*role)) =>
            {
                Err(covered(name))
            }
            (UserEdit::Grant(grant), _) => check_grant(grant).map(|()| None),
            (UserEdit::Revoke { bucket }, Some(user)) => check_revocation(name, user, bucket).map(|()| None),
            (UserEdit::Delete | UserEdit::DropOldPassword, _) => Ok(None),
            (UserEdit::DeleteAccessKey { id }, Some(user)) if !user.access_keys.contains(id) => {
                Err(bad(format!("{name} has no such access key, but [{}]", user.access_keys.join(", "))))
            }
            (UserEdit::AddAccessKey { .. } | UserEdit::DeleteAccessKey { .. }, _) => Ok(None),
        }
    }

    /// The users with their password hashes, for a backup.
    pub fn export(&self) -> Vec<ExportedUser> {
        let export = |(name, user): (&String, &User)| ExportedUser {
            name: name.clone(),
            password: user.password.clone(),
            grants: user.grants(),
            access_keys: user.access_keys.clone(),
        };
        self.0.iter().map(export).collect()
    }

    /// Adds the users of a backup in the metadata revision `since`. A user who exists keeps password and roles, so that
    /// a restore can't lock out its operator.
    pub fn import(&mut self, users: &[ExportedUser], since: u32) -> Result<(), RequestError> {
        for ExportedUser { name, password, grants, access_keys } in users {
            let change = UserEdit::Add { password: None, grants: grants.clone() };
            self.check(&UserChange { name: name.clone(), change, request: 0 })?;
            password.iter().try_for_each(|hash| check_hash(name, hash))?;
            let user = User { access_keys: access_keys.clone(), ..User::new(password.clone(), since, roles(grants)) };
            self.0.entry(name.clone()).or_insert(user);
        }
        self.check_limits()
    }

    /// Revokes all roles on a deleted bucket, since a new bucket of that name may belong to other users.
    pub fn revoke_all(&mut self, bucket: &str) {
        for user in self.0.values_mut() {
            user.roles.remove(bucket);
        }
    }

    fn is_last_certificate_admin(&self, name: &str) -> bool {
        let admins = self.0.iter().filter(|(_, user)| user.password.is_none() && user.has(Role::Admin, ALL_BUCKETS));
        admins.map(|(name, _)| name).eq([name])
    }

    fn check_limits(&self) -> Result<(), RequestError> {
        if self.0.len() > USERS_MAX {
            return Err(bad(format!("limit of {USERS_MAX} users reached")));
        }
        if self.0.values().any(|user| user.roles.len() > GRANTS_MAX) {
            return Err(too_many_grants());
        }
        if !self.0.values().any(|user| user.has(Role::Admin, ALL_BUCKETS)) {
            return Err(bad("no admin would be left: first grant another user the role admin on all buckets"));
        }
        self.check_access_keys()
    }

    fn check_access_keys(&self) -> Result<(), RequestError> {
        let mut ids = BTreeSet::new();
        for user in self.0.values() {
            if user.access_keys.len() > ACCESS_KEYS_MAX {
                return Err(bad(format!("a user has at most {ACCESS_KEYS_MAX} access keys: first delete one")));
            }
            for id in &user.access_keys {
                let is_plain = id.bytes().all(|byte| byte.is_ascii_uppercase() || byte.is_ascii_digit());
                if id.len() != 20 || !is_plain || !ids.insert(id) {
                    return Err(bad("the id of an access key has 20 capital letters and digits, and only one user"));
                }
            }
        }
        Ok(())
    }
}

impl HashedChange {
    /// The layout with this change; `None` if `epoch` has the change already.
    pub fn next(&self, epoch: &Epoch) -> Result<Option<Epoch>, RequestError> {
        let mut users = epoch.metadata.users.clone();
        self.apply(&mut users, epoch.metadata.revision.saturating_add(1))?;
        users.check_limits()?;
        if users == epoch.metadata.users {
            return Ok(None);
        }
        Ok(Some(epoch.revised(|metadata| {
            metadata.users = users;
            if metadata.version >= VERSION_OF_2_0 {
                self.track_deletions(metadata);
            }
        })))
    }

    /// Remembers a deleted user, whose certificates stay valid, so that a later user of the name does not accept them.
    fn track_deletions(&self, Metadata { users, deleted_users, .. }: &mut Metadata) {
        let UserChange { name, change, .. } = &self.change;
        if let (UserEdit::Add { .. }, Some(user)) = (change, users.0.get_mut(name)) {
            user.certificates_after_ms = deleted_users.remove(name).max(deleted_users.get(EVICTED).copied());
        }
        if *change != UserEdit::Delete {
            return;
        }
        deleted_users.insert(name.clone(), self.now.0);
        while deleted_users.len() > USERS_MAX {
            let named = deleted_users.iter().filter(|(name, _)| *name != EVICTED);
            let Some((time_ms, oldest)) = named.map(|(name, time_ms)| (*time_ms, name.clone())).min() else { break };
            deleted_users.remove(&oldest);
            let evicted_ms = deleted_users.entry(EVICTED.to_owned()).or_default();
            *evicted_ms = time_ms.max(*evicted_ms);
        }
    }

    fn apply(&self, Users(users): &mut Users, since: u32) -> Result<(), RequestError> {
        let UserChange { name, change, .. } = &self.change;
        match (change, users.get_mut(name)) {
            (UserEdit::Add { grants, .. }, None) => {
                users.insert(name.clone(), User::new(self.hash.clone(), since, roles(grants)));
            }
            // A retry of the same request, since the salt makes each request's hash unique.
            (UserEdit::Add { grants, .. }, Some(user)) if user.password == self.hash && user.roles == roles(grants) => {
            }
            (UserEdit::Add { .. }, Some(_)) => return Err(bad(format!("{name} exists already"))),
            (UserEdit::Delete, _) => drop(users.remove(name)),
            (_, None) => return Err(missing(name)),
            (UserEdit::Password(_) | UserEdit::AddPassword(_), Some(user)) if user.password == self.hash => {}
            (UserEdit::Password(_), Some(user)) => {
                *user = User { password: self.hash.clone(), since, old_password: None, ..user.clone() };
            }
            (UserEdit::AddAccessKey { id }, Some(user)) if user.access_keys.contains(id) => {}
            (UserEdit::AddAccessKey { id }, Some(user)) => user.access_keys.push(id.clone()),
            (UserEdit::DeleteAccessKey { id }, Some(user)) => user.access_keys.retain(|key| key != id),
            (UserEdit::AddPassword(_), Some(User { password: None, .. })) => {
                return Err(bad(format!("{name} logs in with a certificate, and has no password to keep")));
            }
            (UserEdit::AddPassword(_), Some(User { old_password: Some(_), .. })) => {
                return Err(bad(format!(
                    "{name} has two passwords: first run `cartwheel user drop-old-password {name}`"
                )));
            }
            (UserEdit::AddPassword(_), Some(user)) => {
                user.old_password = user.passwords().pop();
                (user.password, user.since) = (self.hash.clone(), since);
            }
            (UserEdit::DropOldPassword, Some(user)) => user.old_password = None,
            (UserEdit::Grant(Grant { bucket, role }), Some(user)) => {
                user.roles.insert(bucket.clone(), *role);
            }
            (UserEdit::Revoke { bucket }, Some(user)) => {
                user.roles.retain(|own, _| own != bucket && bucket != ALL_BUCKETS)
            }
        }
        Ok(())
    }
}

fn roles(grants: &[Grant]) -> BTreeMap<String, Role> {
    grants.iter().map(|grant| (grant.bucket.clone(), grant.role)).collect()
}

fn check_password(password: &Password) -> Result<&Password, RequestError> {
    match password.0.len() {
        PASSWORD_LEN_MIN..=PASSWORD_LEN_MAX => Ok(password),
        _ => Err(bad(format!("a password has {PASSWORD_LEN_MIN} to {PASSWORD_LEN_MAX} bytes"))),
    }
}

/// Refuses a hash from a backup whose verification would cost much more than that of a node's own hashes.
fn check_hash(name: &str, PasswordHash(hash): &PasswordHash) -> Result<(), RequestError> {
    let parameters = hash.strip_prefix("$argon2id$v=19$").and_then(|rest| rest.split_once('$'));
    let parameters: Vec<&str> = parameters.map_or("", |(parameters, _)| parameters).split(',').collect();
    let is_within = |(text, (prefix, limit)): (&&str, (&str, u32))| {
        text.strip_prefix(prefix).and_then(|number| number.parse::<u32>().ok()).is_some_and(|number| number <= limit)
    };
    if hash.len() <= HASH_LEN_MAX
        && parameters.len() == HASH_COSTS_MAX.len()
        && parameters.iter().zip(HASH_COSTS_MAX).all(is_within)
    {
        return Ok(());
    }
    let limits = HASH_COSTS_MAX.map(|(prefix, limit)| format!("{prefix}{limit}")).join(",");
    Err(bad(format!("the password hash of {name} is not argon2id with at most {limits}: restore with --without-users")))
}

fn check_grant(Grant { bucket, role }: &Grant) -> Result<(), RequestError> {
    if *role == Role::Backup && bucket != ALL_BUCKETS {
        return Err(bad("a backup holds all buckets: grant the role backup without a bucket"));
    }
    if bucket == ALL_BUCKETS || is_bucket_name(bucket) {
        Ok(())
    } else {
        Err(bad("a role is granted on the name of one bucket, or on * for all buckets"))
    }
}

/// Refuses a revocation that would change nothing: the operator would believe that the access has ended.
fn check_revocation(name: &str, user: &User, bucket: &str) -> Result<(), RequestError> {
    match user.roles.get(bucket) {
        _ if bucket == ALL_BUCKETS => return Ok(()),
        Some(role) if user.has(*role, ALL_BUCKETS) => return Err(covered(name)),
        Some(_) => return Ok(()),
        None => {}
    }
    let buckets: Vec<&str> = user.roles.keys().map(String::as_str).collect();
    Err(bad(format!("{name} has no role on just that bucket, but on [{}]", buckets.join(", "))))
}

/// The error for a grant or a revocation that the user's role on all buckets would make ineffective.
fn covered(name: &str) -> RequestError {
    bad(format!("{name} would keep the access by a role on all buckets: revoke all roles, and grant them by bucket"))
}

fn too_many_grants() -> RequestError {
    bad(format!("a user has roles on at most {GRANTS_MAX} buckets"))
}

fn missing(name: &str) -> RequestError {
    bad(format!("there is no user {name}"))
}

fn bad(cause: impl Into<String>) -> RequestError {
    RequestError::BadUser { cause: cause.into() }
}
