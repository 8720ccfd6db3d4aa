//! The conditions of a write, and the context that it replaces.

use bytes::Bytes;
use cartwheel::message::client::{Condition, Got, Part, RequestError};
use cartwheel_actors::KeyCall;
use hyper::{Method, StatusCode};

use super::contexts::{CONTEXT, GivenContext, ReadContext, TAG_LEN_MAX, original_tag};
use super::keys::IF_NONE_MATCH;
use crate::call::Call;
use crate::problem::Problem;
use crate::route::Route;

pub const IDEMPOTENCY_KEY: &str = "idempotency-key";
pub const IF_MATCH: &str = "if-match";

/// Adds the conditions to the description of a put or a delete.
pub fn described(route: Route) -> Route {
    let route = route
        .header(IF_MATCH, "The ETag of an earlier response: write only if the key is unchanged since. Or `*`: replace the values that the key has, and fail if it has none.")
        .responds(412, "The condition does not hold. A condition is no lock: across a network partition two writes may win.", None);
    match route.method == Method::PUT {
        true => route.header(IF_NONE_MATCH, "`*`: write only if the key has no value."),
        false => route,
    }
}

/// The condition of a put or a delete, and its context.
pub async fn condition_and_context(
    call: &Call<'_>,
    key_call: &mut KeyCall<'_>,
) -> Result<(Option<Condition>, Bytes), Problem> {
    let given = GivenContext::of(call)?;
    let (condition, given) = match (call.header(IF_MATCH)?, call.header(IF_NONE_MATCH)?) {
        (None, None) => (None, given),
        (None, Some("*")) if call.head.method == Method::PUT => (Some(Condition::Absent), given),
        (Some("*"), None) if call.header(CONTEXT)?.is_none() && call.header(IDEMPOTENCY_KEY)?.is_some() => {
            return Err(Problem::bad_request(
                "`If-Match: *` without a context has no Idempotency-Key, since each attempt replaces the values that it finds: send the ETag of a read instead",
            ));
        }
        (Some("*"), None) => {
            let got = read(key_call).await?;
            if got.values.is_empty() {
                return Err(RequestError::ConditionFailed { exists: false }.into());
            }
            (None, if call.header(CONTEXT)?.is_some() { given } else { GivenContext::Whole(got.context) })
        }
        (Some(tag), None) => (Some(Condition::Unchanged), context_in(tag, &given)?),
        _ => {
            return Err(Problem::bad_request("If-None-Match must be `*`, on a PUT without If-Match"));
        }
    };
    match given {
        GivenContext::Whole(context) => Ok((condition, context)),
        GivenContext::Digest(given) => match read(key_call).await? {
            got if ReadContext::new(call, key_call.key(), &got.context).digest() == given => {
                Ok((condition, got.context))
            }
            got if condition.is_some() => Err(RequestError::ConditionFailed { exists: !got.values.is_empty() }.into()),
            _ => Err(Problem::new(
                StatusCode::CONFLICT,
                "ContextOutdated",
                "Cartwheel-Context is the digest of a long context, and the key has changed since: read the key again, or replace all its values with `If-Match: *` and no context",
            )),
        },
    }
}

fn context_in(tag: &str, header: &GivenContext) -> Result<GivenContext, Problem> {
    let text = original_tag(tag).and_then(|tag| tag.split('.').next());
    let text = text.ok_or_else(|| {
        Problem::bad_request("If-Match must be `*`, or one ETag of an earlier response with its quotes")
    })?;
    let tagged = GivenContext::parse(text, "If-Match")?;
    match header {
        // The two headers of one response differ if the context is long.
        GivenContext::Whole(context) if (1..=TAG_LEN_MAX).contains(&context.len()) && *header != tagged => {
            Err(Problem::bad_request("If-Match and Cartwheel-Context differ: send If-Match alone"))
        }
        _ => Ok(tagged),
    }
}

async fn read(key_call: &mut KeyCall<'_>) -> Result<Got, RequestError> {
    let is_strict = std::mem::replace(&mut key_call.options.strict, true);
    let got = key_call.get(Bytes::new(), Some(Part::Head)).await;
    key_call.options.strict = is_strict;
    got
}
