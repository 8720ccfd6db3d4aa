//! Requests for the users in the cluster metadata.

use std::future::ready;
use std::time::Duration;

use cartwheel::cluster::CommandId;
use cartwheel::cluster::auth::HashedChange;
use cartwheel::message::client::{Password, RequestError, UserChange, UserDescription, UserEdit, UserList};
use cartwheel::ring::Ring;
use cartwheel::version::ContextSecret;

use super::MetadataAdmin;
use crate::bridge::Router;
use crate::runtime::Passwords;

#[derive(Clone)]
pub struct UserAdmin {
    pub metadata: MetadataAdmin,
    pub has_tls: bool,
    pub passwords: Passwords,
    pub secret: ContextSecret,
}

impl UserAdmin {
    pub fn routes(self, router: &mut Router) {
        let own = self.clone();
        router.route(move |_: UserList| ready(Ok(own.list())));
        router.route_command(move |change: UserChange, envelope| {
            let command = self.metadata.command_id(change.request, envelope.is_repeated);
            let metadata = self.metadata.on_behalf_of(&envelope);
            Self { metadata, ..self.clone() }.change(change, command, envelope.wait)
        });
    }

    fn list(&self) -> Vec<UserDescription> {
        if self.has_tls { self.metadata.layouts.ring.read().users().describe() } else { Vec::new() }
    }

    async fn change(
        self,
        change: UserChange,
        command: CommandId,
        wait: Duration,
    ) -> Result<Vec<UserDescription>, RequestError> {
        if !self.has_tls {
            let cause =
                "users need TLS, without which every client is an admin: see docs/operating/SECURITY.md".to_owned();
            return Err(RequestError::BadUser { cause });
        }
        self.metadata.refresh("changes of users").await?;
        let layouts = &self.metadata.layouts;
        let ring = layouts.ring.current();
        let password = if ring.has_applied(command.request) {
            None
        } else {
            layouts.authorize(&ring)?;
            ring.users().check(&change)?.cloned()
        };
        let mut hash = None;
        if let Some(password) = password {
            let mut entropy = layouts.entropy.fork();
            let salt = u128::from(entropy.next_u64()) << 64 | u128::from(entropy.next_u64());
            let hashed = self.passwords.hash(password, salt.to_be_bytes()).await;
            hash = Some(hashed.ok_or(RequestError::Restarted { node: layouts.node })?);
        }
        let change = HashedChange { change, hash, now: layouts.cluster_clock.now() };
        let next = |ring: &Ring| ring.with_command(command, || change.next(&ring.layout().state().epoch));
        let ring = self.metadata.revise(wait, next).await?;
        let mut users = ring.users().describe();
        if let UserChange { name, change: UserEdit::AddAccessKey { id }, .. } = &change.change
            && let Some(user) = users.iter_mut().find(|user| user.name == *name)
            && let Some(key) = user.access_keys.iter_mut().find(|key| key.id == *id)
        {
            // A command that was applied before has not been authorized by the newest users.
            layouts.authorize(&ring)?;
            key.secret = Some(Password(self.secret.of_access_key(name, id)));
        }
        Ok(users)
    }
}
