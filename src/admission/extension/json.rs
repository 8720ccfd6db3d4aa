//! The requests and replies of extensions as JSON, for clients that lack their types.

use bytes::Bytes;

use crate::message::client::{ErrorKind, RequestError};
use crate::message::{Message, decode, encode_as};

pub(super) fn request<M: Message>(json: &str) -> Result<Bytes, RequestError> {
    let parsed: Result<M, _> = match json.trim() {
        // Serde reads `struct Count {}` only from an object, and `struct Count;` only from null.
        "" | "{}" | "null" => serde_json::from_str("null").or_else(|_| serde_json::from_str("{}")),
        json => serde_json::from_str(json),
    };
    match parsed {
        Ok(request) => Ok(encode_as(M::KIND, &request)),
        Err(error) => {
            // Serde's message may quote a long string of the request.
            let message = format!("the JSON is not this request of the extension: {:.500}", error.to_string());
            Err(RequestError::Other { kind: ErrorKind::FixRequest, message })
        }
    }
}

pub(super) fn reply<M: Message>(body: &[u8]) -> Result<String, RequestError> {
    let reply: M::Reply = decode(M::KIND, body).map_err(RequestError::bad_reply)?;
    serde_json::to_string(&reply).map_err(|error| RequestError::Other {
        kind: ErrorKind::OutcomeUnknown,
        message: format!("the extension has handled the request, but its reply has no form in JSON: {error}"),
    })
}

#[cfg(test)]
mod tests {
    use serde::{Deserialize, Serialize};

    use super::*;
    use crate::message::Kind;
    use crate::message::client::{AskExtension, Status};

    #[derive(Serialize, Deserialize)]
    struct Unit;

    impl Message for Unit {
        const KIND: Kind = Kind(0x8000);
        type Reply = ();
    }

    #[test]
    fn a_request_without_fields_needs_no_json() {
        for json in ["", "{}", "null"] {
            assert!(request::<Unit>(json).is_ok() && request::<Status>(json).is_ok(), "{json}");
            let refused = request::<AskExtension>(json).unwrap_err();
            assert!(refused.to_string().contains("missing field `extension`"), "{refused}");
        }
    }
}
