//! The OpenAPI 3.1 document, generated from the routes and the types of their bodies.

use cartwheel::message::Permission;
use schemars::SchemaGenerator;
use schemars::generate::SchemaSettings;
use serde_json::{Value, json};

use crate::problem::{PROBLEM_JSON, Problem};
use crate::route::{Action, Content, Route};

pub fn document(routes: &[Route]) -> Value {
    let mut schemas = SchemaSettings::draft2020_12()
        .with(|settings| settings.definitions_path = "/components/schemas".into())
        .into_generator();
    let mut paths = json!({});
    for route in routes.iter().filter(|route| !route.responses.is_empty()) {
        paths[route.path][route.method.as_str().to_lowercase()] = operation(route, &mut schemas);
    }
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Cartwheel",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "With TLS, log in by password or client certificate; without TLS, every client is an admin. Every GET also answers HEAD.",
        },
        "paths": paths,
        "components": {
            "schemas": schemas.take_definitions(true),
            "securitySchemes": { "password": { "type": "http", "scheme": "basic" }, "certificate": { "type": "mutualTLS" } },
        },
    })
}

fn operation(route: &Route, schemas: &mut SchemaGenerator) -> Value {
    let problem = json!({ PROBLEM_JSON: { "schema": schemas.subschema_for::<Problem>() } });
    let mut operation = json!({
        "summary": route.summary,
        "parameters": parameters(route, schemas),
        "responses": { "default": { "description": "An error.", "content": problem } },
    });
    if let Action::Guarded(kind, _) = route.action {
        let permission = kind
            .entry()
            .map_or(Permission::Admin, |entry| entry.permission);
        operation["x-permission"] = format!("{permission:?}").to_lowercase().into();
        operation["security"] = json!([{ "password": [] }, { "certificate": [] }, {}]);
    }
    if let Some(body) = route.body {
        operation["requestBody"] =
            json!({ "required": body.schema.is_some(), "content": content(body, schemas) });
    }
    for (status, description, body) in &route.responses {
        let response = &mut operation["responses"][status.to_string()];
        response["description"] = (*description).into();
        if let Some(body) = body {
            response["content"] = content(*body, schemas);
        }
        if *status >= 400 {
            response["content"][PROBLEM_JSON] = problem[PROBLEM_JSON].clone();
        }
    }
    operation
}

fn content(Content { media_type, schema }: Content, schemas: &mut SchemaGenerator) -> Value {
    json!({ media_type: { "schema": schema.map_or(json!({}), |schema| schema(schemas).into()) } })
}

fn parameters(route: &Route, schemas: &mut SchemaGenerator) -> Vec<Value> {
    let in_path = [
        ("bucket", "The name of the bucket."),
        ("key", "The key, percent-encoded: any bytes, slashes too."),
    ];
    let in_path = in_path
        .into_iter()
        .filter(|(name, _)| route.path.contains(&format!("{{{name}}}")));
    let in_path = in_path.map(|(name, text)| {
        json!({ "name": name, "in": "path", "required": true, "description": text, "schema": { "type": "string", "minLength": 1 } })
    });
    let headers = route.headers.iter();
    let headers = headers.map(|(name, text)| json!({ "name": name, "in": "header", "description": text, "schema": { "type": "string" } }));
    let query = route
        .query
        .and_then(|query| query(schemas).get("properties")?.as_object().cloned());
    let query = query.unwrap_or_default().into_iter();
    let query = query.map(
        |(name, schema)| json!({ "name": name, "in": "query", "schema": without_null(schema) }),
    );
    in_path.chain(query).chain(headers).collect()
}

/// A query parameter is left out, and is never null.
fn without_null(mut schema: Value) -> Value {
    if let Some(Value::Array(types)) = schema.get_mut("type") {
        types.retain(|name| name != "null");
    }
    if let Some(Value::Array(variants)) = schema.get_mut("anyOf") {
        variants.retain(|variant| variant["type"] != "null");
    }
    schema
        .as_object_mut()
        .and_then(|schema| schema.remove("default"));
    schema
}
