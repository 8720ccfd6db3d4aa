//! The message kinds of extensions: handlers, senders, and access.

use std::any::type_name;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::json;
use crate::message::client::{ALL_BUCKETS, ErrorKind, RequestError, Role};
use crate::message::{Kind, Message};

/// The senders that may send a kind of message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// Other nodes, and this one.
    Nodes,
    /// Clients, and this node.
    Clients,
    Everyone,
}

/// A message as an extension declares it.
#[derive(Clone, Copy, Debug)]
pub struct Declaration {
    /// The number on the wire.
    pub kind: Kind,
    /// The type of the request.
    pub message: &'static str,
    pub extension: &'static str,
    pub reach: Reach,
    /// The role that a client needs, and on which bucket.
    pub needs: (Role, &'static str),
    /// Encodes a request that a client has sent as JSON.
    pub request_of_json: fn(&str) -> Result<Bytes, RequestError>,
    /// Turns an encoded reply into JSON.
    pub json_of_reply: fn(&[u8]) -> Result<String, RequestError>,
}

impl Declaration {
    /// Declares a message for which a client needs the role `write` on all buckets.
    pub fn of<M: Message>(extension: &'static str, reach: Reach) -> Self {
        Self {
            kind: M::KIND,
            message: type_name::<M>(),
            extension,
            reach,
            needs: (Role::Write, ALL_BUCKETS),
            request_of_json: json::request::<M>,
            json_of_reply: json::reply::<M>,
        }
    }

    /// The name of the request's type without its modules, by which clients ask with JSON.
    fn name(&self) -> &'static str {
        let path = self.message.split('<').next().unwrap_or_default();
        path.rsplit("::").next().unwrap_or_default()
    }
}

/// The kinds handled by the extensions of this node.
#[derive(Clone, Debug, Default)]
pub struct Kinds {
    answered: BTreeMap<Kind, Declaration>,
}

impl Kinds {
    /// Checks the extensions' declarations: every message kind that is sent must have a handler.
    pub fn check(
        answered: impl IntoIterator<Item = Declaration>,
        asked: impl IntoIterator<Item = Declaration>,
    ) -> Result<Self, KindError> {
        let mut kinds = Self::default();
        for declaration in answered {
            kinds.answer(declaration)?;
        }
        for declaration in asked {
            kinds.ask(declaration)?;
        }
        Ok(kinds)
    }

    pub fn are_for_clients(&self, kind: Kind) -> bool {
        self.reach(kind).is_some_and(|reach| reach != Reach::Nodes)
    }

    pub fn are_for_nodes(&self, kind: Kind) -> bool {
        self.reach(kind).is_some_and(|reach| reach != Reach::Clients)
    }

    pub fn needs(&self, kind: Kind) -> Option<(Role, &'static str)> {
        Some(self.answered.get(&kind)?.needs)
    }

    /// The request of an extension that clients may send under this name. The error lists the known names.
    pub fn named(&self, extension: &str, request: &str) -> Result<Declaration, RequestError> {
        let (mut extensions, mut requests) = (BTreeSet::new(), BTreeSet::new());
        for own in self.answered.values().filter(|own| own.reach != Reach::Nodes) {
            extensions.insert(own.extension);
            if own.extension == extension {
                if own.name() == request {
                    return Ok(*own);
                }
                requests.insert(own.name());
            }
        }
        let listed = |names: BTreeSet<&str>| Vec::from_iter(names).join(", ");
        let message = if extensions.is_empty() {
            format!("unknown extension {extension:.64}: this node has no extension that answers clients")
        } else if requests.is_empty() {
            format!("unknown extension {extension:.64}: ask one of {}", listed(extensions))
        } else {
            format!("extension {extension} has no request {request:.64}: ask one of {}", listed(requests))
        };
        Err(RequestError::Other { kind: ErrorKind::FixRequest, message })
    }

    fn reach(&self, kind: Kind) -> Option<Reach> {
        self.answered.get(&kind).map(|declaration| declaration.reach)
    }

    /// Registers a handler. Fails if its kind is reserved, or has a handler already.
    fn answer(&mut self, own: Declaration) -> Result<(), KindError> {
        in_range(own)?;
        match self.answered.insert(own.kind, own) {
            Some(first) => Err(KindError::collision(first, own)),
            None => Ok(()),
        }
    }

    /// Checks that a kind that an extension sends has a handler for the same message type.
    fn ask(&self, own: Declaration) -> Result<(), KindError> {
        in_range(own)?;
        match self.answered.get(&own.kind) {
            Some(answered) if answered.message == own.message => Ok(()),
            Some(another) => Err(KindError::collision(*another, own)),
            None => Err(KindError::NoHandler { kind: own.kind.0, message: own.message, extension: own.extension }),
        }
    }
}

fn in_range(own: Declaration) -> Result<(), KindError> {
    if own.kind >= Kind::FIRST_OF_EXTENSIONS {
        return Ok(());
    }
    Err(KindError::OutsideRange { kind: own.kind.0, message: own.message, extension: own.extension })
}

/// An error in the message kinds of extensions, which keeps the node from starting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KindError {
    #[error(
        "kind {kind:#06x} is used for two messages: {first} of extension {first_extension}, and {second} of extension {second_extension}"
    )]
    Collision {
        kind: u16,
        first: &'static str,
        first_extension: &'static str,
        second: &'static str,
        second_extension: &'static str,
    },
    /// The number is reserved for Cartwheel.
    #[error(
        "kind {kind:#06x} of {message} in extension {extension} is below {:#06x}: use a higher one",
        Kind::FIRST_OF_EXTENSIONS.0
    )]
    OutsideRange { kind: u16, message: &'static str, extension: &'static str },
    /// An extension sends a message kind that no extension handles.
    #[error("extension {extension} sends {message} (kind {kind:#06x}), but no extension here handles it")]
    NoHandler { kind: u16, message: &'static str, extension: &'static str },
}

impl KindError {
    fn collision(first: Declaration, second: Declaration) -> Self {
        Self::Collision {
            kind: first.kind.0,
            first: first.message,
            first_extension: first.extension,
            second: second.message,
            second_extension: second.extension,
        }
    }
}

// The names of extensions.
//
// An extension's name appears in the configuration, environment variables, the store and the status, so the name may
// use only characters that are valid in all four.

/// The longest name of an extension. The name becomes part of file names and headings.
pub const EXTENSION_NAME_LEN_MAX: usize = 32;

/// Checks that every name is valid and unique.
pub fn check_names<'a>(names: impl IntoIterator<Item = &'a str>) -> Result<(), NameError> {
    let mut known = BTreeSet::new();
    for name in names {
        if !is_plain(name) {
            let name = name.to_owned();
            return Err(NameError::NotPlain { name });
        }
        if !known.insert(name) {
            let name = name.to_owned();
            return Err(NameError::Repeated { name });
        }
    }
    Ok(())
}

fn is_plain(name: &str) -> bool {
    let plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
    // In the names of environment variables, a double underscore separates the section from the key.
    (1..=EXTENSION_NAME_LEN_MAX).contains(&name.len())
        && name.starts_with(|first: char| first.is_ascii_lowercase())
        && name.bytes().all(plain)
        && !name.contains("__")
        && !name.ends_with('_')
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    /// The name has invalid characters or length.
    #[error(
        "invalid extension name {name:?}: use 1 to {EXTENSION_NAME_LEN_MAX} of a to z, 0 to 9 and single _, starting with a letter"
    )]
    NotPlain { name: String },
    #[error("two extensions have the name {name:?}")]
    Repeated { name: String },
}

#[cfg(test)]
mod tests {

    use super::*;

    fn declared(kind: u16, message: &'static str, reach: Reach) -> Declaration {
        Declaration { kind: Kind(kind), message, ..Declaration::of::<crate::message::client::Ping>("feed", reach) }
    }

    #[test]
    fn a_client_finds_a_request_by_its_short_name_and_never_one_for_nodes() {
        let declared = [
            declared(0x8000, "feed::Gossip", Reach::Nodes),
            declared(0x8001, "feed::api::Since", Reach::Clients),
            declared(0x8002, "feed::Page<alloc::string::String>", Reach::Everyone),
        ];
        let kinds = Kinds::check(declared, []).unwrap();
        assert_eq!(kinds.named("feed", "Since").unwrap().kind, Kind(0x8001));
        let refusal = |kinds: &Kinds, extension, request| kinds.named(extension, request).unwrap_err().to_string();
        assert_eq!(refusal(&kinds, "feed", "Gossip"), "extension feed has no request Gossip: ask one of Page, Since");
        assert_eq!(refusal(&kinds, "food", "Since"), "unknown extension food: ask one of feed");
        assert!(refusal(&Kinds::default(), "feed", "Since").ends_with("no extension that answers clients"));
    }

    #[test]
    fn each_kind_is_open_to_its_declared_senders() {
        let kinds = Kinds::check(
            [
                declared(0x8000, "a", Reach::Nodes),
                declared(0x8001, "b", Reach::Clients),
                declared(0xffff, "c", Reach::Everyone),
            ],
            [],
        )
        .unwrap();
        let reached = |kind| (kinds.are_for_nodes(kind), kinds.are_for_clients(kind));
        assert_eq!(reached(Kind(0x8000)), (true, false));
        assert_eq!(reached(Kind(0x8001)), (false, true));
        assert_eq!(reached(Kind(0xffff)), (true, true));
        assert_eq!(reached(Kind(0x8002)), (false, false));
    }

    #[test]
    fn a_message_kind_collision_reports_both_messages() {
        let (one, two) = (declared(0x8000, "feed::Since", Reach::Nodes), declared(0x8000, "expiry::Due", Reach::Nodes));
        let collision = Kinds::check([one, two], []).unwrap_err();
        assert_eq!(
            collision.to_string(),
            "kind 0x8000 is used for two messages: feed::Since of extension feed, and expiry::Due of extension feed"
        );
        let asked = Kinds::check([one], [two]).unwrap_err();
        assert_eq!(asked, collision, "the sender declares another message");
    }

    #[test]
    fn a_kind_below_the_range_of_extensions_is_refused() {
        let below = declared(0x7fff, "feed::Since", Reach::Everyone);
        let expected = KindError::OutsideRange { kind: 0x7fff, message: "feed::Since", extension: "feed" };
        assert_eq!(
            expected.to_string(),
            "kind 0x7fff of feed::Since in extension feed is below 0x8000: use a higher one"
        );
        assert_eq!(Kinds::check([below], []).unwrap_err(), expected);
        assert_eq!(Kinds::check([], [below]).unwrap_err(), expected);
    }

    #[test]
    fn a_kind_that_is_sent_and_not_handled_is_refused() {
        let asked = declared(0x8000, "feed::Since", Reach::Nodes);
        assert!(Kinds::check([asked], [asked]).is_ok());
        let expected = KindError::NoHandler { kind: 0x8000, message: "feed::Since", extension: "feed" };
        assert_eq!(Kinds::check([], [asked]).unwrap_err(), expected);
    }

    #[test]
    fn a_name_has_only_plain_characters() {
        let long = "a".repeat(EXTENSION_NAME_LEN_MAX + 1);
        for name in ["", "Feed", "change-feed", "_a", "a_", "a__b", "1a", "ä", &long] {
            let refused = NameError::NotPlain { name: name.to_owned() };
            assert_eq!(check_names([name]), Err(refused));
        }
        assert_eq!(check_names(["change_feed", "expiry2", &long[1..]]), Ok(()));
    }

    #[test]
    fn a_repeated_name_is_refused() {
        let refused = NameError::Repeated { name: "feed".to_owned() };
        assert_eq!(check_names(["feed", "expiry", "feed"]), Err(refused));
    }
}
