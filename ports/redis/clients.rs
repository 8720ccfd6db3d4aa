//! The connections of the port, as `CLIENT LIST` shows them and `CLIENT KILL` chooses them.

use std::net::SocketAddr;

use bytes::Bytes;
use cartwheel_actors::runtime::Locked;
use cartwheel_redis::{Failure, integer, printable};
use tokio::sync::SetOnce;
use tokio::time::Instant;

pub struct Client {
    pub id: u64,
    pub address: SocketAddr,
    pub opened: Instant,
    pub state: Locked<ClientState>,
    pub killed: SetOnce<()>,
}

/// The state of a connection after its last batch.
#[derive(Clone, Default)]
pub struct ClientState {
    /// `None` before a login, and in a cluster without users.
    pub user: Option<String>,
    pub name: String,
    pub library: String,
    pub library_version: String,
    pub database: u8,
    pub subscriptions: usize,
    /// The commands since `MULTI`.
    pub queued: Option<usize>,
    pub is_resp3: bool,
    pub command: &'static str,
    pub active: Option<Instant>,
}

impl Client {
    /// The line of `CLIENT LIST`.
    pub fn line(&self) -> String {
        let Self { id, address, opened, .. } = self;
        let state = self.state.lock().clone();
        let ClientState { name, library, library_version, database, subscriptions, command, .. } = &state;
        let (age, idle) = (opened.elapsed().as_secs(), state.active.unwrap_or(*opened).elapsed().as_secs());
        let flags = match (state.queued, subscriptions) {
            (Some(_), _) => "x",
            (None, 1..) => "P",
            (None, 0) => "N",
        };
        let multi = state.queued.map_or(-1, |queued| queued as i64);
        let (user, resp) = (state.user.as_deref().unwrap_or("default"), 2 + u8::from(state.is_resp3));
        format!(
            "id={id} addr={address} name={name} age={age} idle={idle} flags={flags} db={database} sub={subscriptions} \
             multi={multi} cmd={command} user={user} resp={resp} lib-name={library} lib-ver={library_version}\n"
        )
    }

    /// Whether the connection passes all `filters`, in which names and values alternate.
    pub fn passes(&self, filters: &[Bytes], own_id: u64) -> Result<bool, Failure> {
        let (pairs, []) = filters.as_chunks() else {
            return Err(Failure::SYNTAX);
        };
        let state = self.state.lock();
        let mut passes = true;
        for [name, value] in pairs {
            let text = printable(value);
            passes &= match (&name.to_ascii_lowercase()[..], &*text.to_ascii_lowercase()) {
                (b"id", _) => integer(value)? == self.id.cast_signed(),
                (b"addr", _) => text == self.address.to_string(),
                (b"user", _) => text == state.user.as_deref().unwrap_or("default"),
                (b"name", _) => text == state.name,
                (b"maxage", _) => self.opened.elapsed().as_secs().cast_signed() >= integer(value)?,
                (b"type", "normal") => state.subscriptions == 0,
                (b"type", "pubsub") => state.subscriptions > 0,
                (b"type", "master" | "primary" | "replica" | "slave") => false,
                (b"skipme", "yes") => self.id != own_id,
                (b"skipme", "no") => true,
                _ => return Err(Failure::SYNTAX),
            };
        }
        Ok(passes)
    }
}
