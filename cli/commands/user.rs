//! `cartwheel user`.

use cartwheel_client::{ALL_BUCKETS, Grant, Role, UserDescription, UserEdit};
use clap::{Args, Subcommand, ValueEnum};

use crate::connection::{self, Target};
use crate::credentials::new_password;
use crate::error::failure::Failure;
use crate::output::{self, Format};

/// List, add and delete users, and grant them roles on buckets
///
/// Users exist only in a cluster with TLS. The role write includes read, and admin includes write. Admin on all buckets
/// also allows changes of the cluster and its users. The role backup includes read on all buckets, and allows
/// `cartwheel backup create`. Every user, even without a role, may read status and metrics. A
/// change needs a majority of the members, and reaches open connections.
#[derive(Debug, Args)]
pub struct User {
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// List the users with their roles
    List,
    /// Add a user; the password comes from a prompt, or from a line on standard input
    Add {
        /// The user's name
        name: String,
        /// Log in with a client certificate (`cartwheel cert client NAME`), and not with a password
        #[arg(long)]
        certificate: bool,
        /// The user's first role
        #[arg(long)]
        role: Option<RoleName>,
        /// The bucket of that role [default: all buckets]
        #[arg(long, requires = "role")]
        bucket: Option<String>,
    },
    /// Set a user's role on a bucket
    Grant {
        /// The user's name
        name: String,
        /// The role
        role: RoleName,
        /// The bucket [default: all buckets]
        #[arg(long)]
        bucket: Option<String>,
    },
    /// Remove a user's role on a bucket, or all roles of the user
    Revoke {
        /// The user's name
        name: String,
        /// The bucket [default: all roles]
        #[arg(long)]
        bucket: Option<String>,
    },
    /// Set a user's password, and end the user's logins
    Passwd {
        /// The user's name
        name: String,
        /// Keep the present password and its logins valid until `drop-old-password`, so that services can switch one by one
        #[arg(long)]
        keep_old: bool,
    },
    /// Drop the password that `passwd --keep-old` has kept, and end its logins
    DropOldPassword {
        /// The user's name
        name: String,
    },
    /// Add an access key for the DynamoDB API, and print it with its secret as variables for the AWS SDKs
    AddAccessKey {
        /// The user's name
        name: String,
    },
    /// Delete an access key, whose requests are refused at once
    DeleteAccessKey {
        /// The user's name
        name: String,
        /// The key's id, as `cartwheel user list` shows it
        id: String,
    },
    /// Delete a user, and end the user's logins
    Delete {
        /// The user's name
        name: String,
    },
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum RoleName {
    Read,
    Write,
    Admin,
    Backup,
}

impl User {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        // Prompt before connecting: a blocked thread would not serve the connections.
        target.credentials.builder().map(drop)?;
        let command = self.command.unwrap_or(Command::List);
        let granted = command.granted_bucket();
        let change = command.change()?;
        let users = connection::block_on(async {
            let client = target.connect().await?;
            let users = match change {
                Some((name, change)) => client.change_user(&name, change).await?,
                None => client.users().await?,
            };
            if let Some(name) = granted
                && client.buckets().await.is_ok_and(|buckets| buckets.iter().all(|bucket| bucket.name != name))
            {
                output::note(&format!("There is no bucket {name:?}: the role applies once that bucket is created."));
            }
            Ok(users)
        })?;
        for key in users.iter().flat_map(|user| &user.access_keys) {
            if let Some(secret) = &key.secret {
                let text = format!("export AWS_ACCESS_KEY_ID={}\nexport AWS_SECRET_ACCESS_KEY={}", key.id, secret.0);
                return Ok(output::show(format, key, |_| text.clone())?);
            }
        }
        Ok(output::show(format, &users, |users| as_text(users))?)
    }
}

impl Command {
    fn granted_bucket(&self) -> Option<String> {
        match self {
            Self::Add { bucket, .. } | Self::Grant { bucket, .. } => bucket.clone().filter(|name| name != ALL_BUCKETS),
            _ => None,
        }
    }

    fn change(self) -> Result<Option<(String, UserEdit)>, Failure> {
        let (change, name) = match self {
            Self::List => return Ok(None),
            Self::Add { name, certificate, role, bucket } => {
                let password = (!certificate).then(|| new_password(&name)).transpose()?;
                let grants = role.map(|role| grant(role, bucket)).into_iter().collect();
                (UserEdit::Add { password, grants }, name)
            }
            Self::Grant { name, role, bucket } => (UserEdit::Grant(grant(role, bucket)), name),
            Self::Revoke { name, bucket } => (UserEdit::Revoke { bucket: or_all(bucket) }, name),
            Self::DropOldPassword { name } => (UserEdit::DropOldPassword, name),
            Self::Passwd { name, keep_old: true } => (UserEdit::AddPassword(new_password(&name)?), name),
            Self::Passwd { name, .. } => (UserEdit::Password(new_password(&name)?), name),
            Self::Delete { name } => (UserEdit::Delete, name),
            Self::AddAccessKey { name } => {
                (UserEdit::AddAccessKey { id: format!("CWAK{:016X}", rand::random::<u64>()) }, name)
            }
            Self::DeleteAccessKey { name, id } => (UserEdit::DeleteAccessKey { id }, name),
        };
        Ok(Some((name, change)))
    }
}

fn grant(role: RoleName, bucket: Option<String>) -> Grant {
    let role = match role {
        RoleName::Read => Role::Read,
        RoleName::Write => Role::Write,
        RoleName::Admin => Role::Admin,
        RoleName::Backup => Role::Backup,
    };
    Grant { bucket: or_all(bucket), role }
}

fn or_all(bucket: Option<String>) -> String {
    bucket.unwrap_or_else(|| ALL_BUCKETS.to_owned())
}

fn as_text(users: &[UserDescription]) -> String {
    if users.is_empty() {
        return "This cluster has no TLS, and so no users: every client is an admin.".to_owned();
    }
    let mut table = output::table(&["user", "login", "roles"]);
    for UserDescription { name, has_password, has_old_password, grants, access_keys } in users {
        let roles: Vec<String> = grants.iter().map(|Grant { bucket, role }| format!("{role} on {bucket}")).collect();
        let roles = if roles.is_empty() { "monitoring only".to_owned() } else { roles.join(", ") };
        let login = match (has_password, has_old_password) {
            (_, true) => "two passwords",
            (true, _) => "password",
            _ => "certificate",
        };
        let mut logins = vec![login.to_owned()];
        logins.extend(access_keys.iter().map(|key| format!("access key {}", key.id)));
        table.add_row([name, &logins.join("\n"), &roles]);
    }
    table.trim_fmt()
}
