//! A request to an extension from a client that lacks the extension's message types.

use serde::{Deserialize, Serialize};

/// Sends an extension one of its requests as JSON. The reply is JSON text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AskExtension {
    pub extension: String,
    /// The name of the request's type, such as `GetCount`.
    pub request: String,
    /// The request as JSON text; empty for a request without fields.
    pub json: String,
}
