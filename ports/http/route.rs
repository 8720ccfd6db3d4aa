//! One row of the table of routes.

use cartwheel::message::Kind;
use futures::future::LocalBoxFuture;
use hyper::Method;
use schemars::{JsonSchema, Schema, SchemaGenerator};

use crate::body::{JSON, Response};
use crate::call::Call;
use crate::problem::Problem;
use crate::shared::Shared;

pub type Handler = for<'a> fn(Call<'a>) -> LocalBoxFuture<'a, Result<Response, Problem>>;

pub type SchemaOf = fn(&mut SchemaGenerator) -> Schema;

pub const BINARY: &str = "application/octet-stream";

/// The media type of a value, which its writer has chosen.
pub const ANY: &str = "*/*";

pub struct Route {
    /// The name of the method in generated clients; by default it is made from method and path.
    pub name: Option<&'static str>,
    /// Whether responses have the headers of a key, such as its context.
    pub has_key_headers: bool,
    pub method: Method,
    /// The path, with `{bucket}` for one segment and `{key}` or `{extension}/{request}` for the rest.
    pub path: &'static str,
    /// The path before and after `{bucket}`.
    around_bucket: Option<(&'static str, &'static str)>,
    pub summary: &'static str,
    pub action: Action,
    pub query: Option<SchemaOf>,
    /// The headers of the request, each with its description.
    pub headers: Vec<(&'static str, &'static str)>,
    pub body: Option<Content>,
    /// The responses that are no problem document, each with its status and description.
    pub responses: Vec<(u16, &'static str, Option<Content>)>,
}

pub enum Action {
    /// Needs no login, and shows nothing of the cluster.
    Open(fn(&Shared, &[u8]) -> Result<Response, Problem>),
    /// Needs the permission of this kind in the message table, which is checked before the body is read.
    Guarded(Kind, Handler),
}

#[derive(Clone, Copy)]
pub struct Content {
    pub media_type: &'static str,
    pub schema: Option<SchemaOf>,
}

impl Content {
    pub fn json<T: JsonSchema>() -> Option<Self> {
        Some(Self { media_type: JSON, schema: Some(SchemaGenerator::subschema_for::<T>) })
    }

    pub fn of(media_type: &'static str) -> Option<Self> {
        Some(Self { media_type, schema: None })
    }
}

impl Route {
    pub fn new(method: Method, path: &'static str, summary: &'static str, action: Action) -> Self {
        Self {
            name: None,
            has_key_headers: false,
            method,
            path,
            around_bucket: path.split_once("{bucket}"),
            summary,
            action,
            query: None,
            headers: Vec::new(),
            body: None,
            responses: Vec::new(),
        }
    }

    pub fn named(self, name: &'static str) -> Self {
        Self { name: Some(name), ..self }
    }

    pub fn with_key_headers(self) -> Self {
        Self { has_key_headers: true, ..self }
    }

    pub fn has_bucket(&self) -> bool {
        self.around_bucket.is_some()
    }

    pub fn query<Q: JsonSchema>(self) -> Self {
        Self { query: Some(Q::json_schema), ..self }
    }

    pub fn header(mut self, name: &'static str, description: &'static str) -> Self {
        self.headers.push((name, description));
        self
    }

    pub fn body(self, body: Option<Content>) -> Self {
        Self { body, ..self }
    }

    pub fn responds(mut self, status: u16, description: &'static str, content: Option<Content>) -> Self {
        self.responses.push((status, description, content));
        self
    }

    pub fn replies<T: JsonSchema>(self) -> Self {
        self.responds(200, "Success.", Content::json::<T>())
    }

    /// The path's bucket and key, still percent-encoded and empty if absent; `None` if the path doesn't match.
    pub fn parameters<'a>(&self, path: &'a str) -> Option<(&'a str, &'a str)> {
        let (bucket, pattern, rest) = match self.around_bucket {
            Some((before, after)) => {
                let rest = path.strip_prefix(before)?;
                let (bucket, rest) = rest.split_at(rest.find('/')?);
                (bucket, after, rest)
            }
            None => ("", self.path, path),
        };
        match pattern.strip_suffix("{key}").or_else(|| pattern.strip_suffix("{extension}/{request}")) {
            Some(before) => Some((bucket, rest.strip_prefix(before)?)),
            None => (pattern == rest).then_some((bucket, "")),
        }
    }
}
