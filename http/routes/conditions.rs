//! The headers of a conditional write. An entity tag is a context in quotes.

use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use cartwheel::message::client::Condition;
use hyper::Method;

use super::options::{context_of, decoded};
use crate::call::Call;
use crate::problem::Problem;
use crate::route::Route;

pub const IF_MATCH: &str = "if-match";
pub const IF_NONE_MATCH: &str = "if-none-match";

/// Adds the conditions to the description of a put or a delete.
pub fn described(route: Route) -> Route {
    let route = route
        .header(IF_MATCH, "The ETag of an earlier response: write only if the key is unchanged since.")
        .responds(412, "The condition does not hold. A condition is no lock: across a network partition two writes may win.", None);
    match route.method == Method::PUT {
        true => route.header(IF_NONE_MATCH, "`*`: write only if the key has no value."),
        false => route,
    }
}

/// The condition of a put or a delete, and its context.
pub fn condition_and_context(call: &Call<'_>) -> Result<(Option<Condition>, Bytes), Problem> {
    let context = context_of(call)?;
    match (call.header(IF_MATCH)?, call.header(IF_NONE_MATCH)?) {
        (None, None) => Ok((None, context)),
        (None, Some("*")) if call.head.method == Method::PUT => {
            Ok((Some(Condition::Absent), context))
        }
        (Some(tag), None) => {
            let tagged = context_in(tag)?;
            if !context.is_empty() && context != tagged {
                return Err(Problem::bad_request(
                    "If-Match and Cartwheel-Context differ: send If-Match alone",
                ));
            }
            Ok((Some(Condition::Unchanged), tagged))
        }
        _ => Err(Problem::bad_request(
            "If-None-Match must be `*`, on a PUT without If-Match",
        )),
    }
}

fn context_in(tag: &str) -> Result<Bytes, Problem> {
    let text = tag.strip_prefix('"').and_then(|tag| tag.strip_suffix('"'));
    let text = text.ok_or_else(|| {
        Problem::bad_request("If-Match must be one ETag of an earlier response, with its quotes")
    })?;
    decoded(&BASE64_STANDARD, text.as_bytes(), "If-Match")
}
