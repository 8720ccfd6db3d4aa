//! Requests to extensions.

use cartwheel::message::Message;
use cartwheel::message::client::AskExtension;
use hyper::{Method, StatusCode};

use crate::body::{JSON, Response, hold, response};
use crate::call::{Call, VALUES_JSON_LEN_MAX};
use crate::problem::Problem;
use crate::route::{Action, Content, Route};

pub fn routes() -> Vec<Route> {
    let action = Action::Guarded(AskExtension::KIND, |call| Box::pin(ask(call)));
    let route = Route::new(Method::POST, "/v1/extensions/{extension}/{request}", "Ask an extension", action)
        .body(Content::json::<serde_json::Map<String, serde_json::Value>>())
        .responds(200, "The reply of the extension.", Content::of(JSON))
        .named("ask_extension");
    vec![route]
}

async fn ask(mut call: Call<'_>) -> Result<Response, Problem> {
    let body = call.json_bytes(VALUES_JSON_LEN_MAX).await?;
    let json = str::from_utf8(&body).map_err(|error| Problem::bad_request(format!("invalid body: {error}")))?;
    let names = String::from_utf8_lossy(&call.key);
    let Some((extension, request)) = names.rsplit_once('/') else {
        let detail = "the path is /v1/extensions/EXTENSION/REQUEST";
        return Err(Problem::new(StatusCode::NOT_FOUND, "UnknownPath", detail));
    };
    let message = AskExtension { extension: extension.to_owned(), request: request.to_owned(), json: json.to_owned() };
    match call.ask(&message).await {
        Ok(reply) => Ok(response(StatusCode::OK, JSON, hold(call.caller.account(), reply.into())?)),
        // Only the extension knows whether its request may be repeated.
        Err(error) if error.is_ambiguous() => Ok(Problem::from(error).without_retry()),
        Err(error) => Err(error.into()),
    }
}
