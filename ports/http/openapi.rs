//! The OpenAPI 3.1 document, generated from the routes and the types of their bodies.

use cartwheel::message::Permission;
use schemars::SchemaGenerator;
use schemars::generate::SchemaSettings;
use serde_json::{Value, json};

use crate::problem::{PROBLEM_JSON, Problem};
use crate::route::{ANY, BINARY};
use crate::route::{Action, Content, Route};
use crate::timeout::TIMEOUT;

pub fn document(routes: &[Route]) -> Value {
    let mut schemas = SchemaSettings::draft2020_12()
        .with(|settings| settings.definitions_path = "/components/schemas".into())
        .into_generator();
    let mut paths = json!({});
    for route in routes.iter().filter(|route| !route.responses.is_empty()) {
        paths[route.path][route.method.as_str().to_lowercase()] = operation(route, &mut schemas);
    }
    let mut schemas = schemas.take_definitions(true);
    let variants: Vec<_> = schemas.iter_mut().flat_map(|(name, schema)| name_variants(name, schema)).collect();
    schemas.extend(variants);
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Cartwheel",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "With TLS, log in by password or client certificate; without TLS, every client is an admin. Every GET also answers HEAD.",
        },
        "paths": paths,
        "components": {
            "schemas": schemas,
            "securitySchemes": { "password": { "type": "http", "scheme": "basic" }, "certificate": { "type": "mutualTLS" } },
        },
    })
}

fn operation(route: &Route, schemas: &mut SchemaGenerator) -> Value {
    let problem = json!({ PROBLEM_JSON: { "schema": schemas.subschema_for::<Problem>() } });
    let mut operation = json!({
        "operationId": operation_id(route),
        "summary": route.summary,
        "parameters": parameters(route, schemas),
        "responses": { "default": { "description": "An error.", "content": problem } },
    });
    if let Action::Guarded(kind, _) = route.action {
        let permission = kind.entry().map_or(Permission::Admin, |entry| entry.permission);
        operation["x-permission"] = format!("{permission:?}").to_lowercase().into();
        operation["security"] = json!([{ "password": [] }, { "certificate": [] }, {}]);
    }
    if let Some(body) = route.body {
        operation["requestBody"] = json!({ "required": body.schema.is_some(), "content": content(body, schemas) });
    }
    for (status, description, body) in &route.responses {
        let response = &mut operation["responses"][status.to_string()];
        response["description"] = (*description).into();
        if let Some(body) = body {
            response["content"] = content(*body, schemas);
        }
        if route.has_key_headers && (*status < 400 || *status == 404) {
            response["headers"] = key_headers();
        }
        if *status >= 400 {
            response["content"][PROBLEM_JSON] = problem[PROBLEM_JSON].clone();
        }
    }
    operation
}

fn content(Content { media_type, schema }: Content, schemas: &mut SchemaGenerator) -> Value {
    let binary = json!({ "schema": { "type": "string", "format": "binary" } });
    match media_type {
        // Generators read the body only of a media type that they know.
        ANY => json!({ BINARY: binary, ANY: binary }),
        BINARY => json!({ BINARY: binary }),
        _ => {
            json!({ media_type: { "schema": schema.map_or(json!({}), |schema| schema(schemas).into()) } })
        }
    }
}

fn operation_id(route: &Route) -> String {
    let path = route.path.trim_start_matches("/api/v1").replace("buckets/{bucket}", "bucket");
    let derived = || route.method.as_str().to_lowercase() + &path.replace(['/', '-', '.'], "_");
    route.name.map_or_else(derived, str::to_owned)
}

fn key_headers() -> Value {
    let header = |kind, text| json!({ "description": text, "schema": { "type": kind } });
    json!({
        "Cartwheel-Context": header("string", "The context for the next write of this key."),
        "ETag": header("string", "The tag for If-Match and If-None-Match."),
        "Cartwheel-Time": header("integer", "The cluster time in milliseconds since 1970."),
        "Cartwheel-Expires-Ms": header("integer", "When the value that was read expires, in milliseconds since 1970."),
    })
}

/// Rewrites the `oneOf` of an enum for client generators, which make one class of each `const`, and number the
/// variants without a title: the variants without fields become one `enum`, and each of the others is returned
/// as a schema of its own.
fn name_variants(name: &str, schema: &mut Value) -> Vec<(String, Value)> {
    let Some(Value::Array(variants)) = schema.as_object_mut().and_then(|schema| schema.remove("oneOf")) else {
        return Vec::new();
    };
    let (mut words, mut texts, mut others) =
        (Vec::new(), Vec::from_iter(schema["description"].as_str().map(str::to_owned)), Vec::new());
    for mut variant in variants {
        if let Some(word) = variant.get("const") {
            texts.extend(
                word.as_str().zip(variant["description"].as_str()).map(|(word, text)| format!("`{word}`: {text}")),
            );
            words.push(word.clone());
        } else if let Some(Value::Array(more)) = variant.get("enum") {
            words.extend(more.iter().cloned());
        } else {
            if let Some(field) = variant["required"][0].as_str().filter(|field| field.is_ascii() && !field.is_empty()) {
                variant["title"] = format!("{name}{}{}", field[..1].to_uppercase(), &field[1..]).into();
            }
            others.push(variant);
        }
    }
    if !texts.is_empty() {
        schema["description"] = texts.join("\n\n").into();
    }
    if others.is_empty() {
        (schema["type"], schema["enum"]) = ("string".into(), words.into());
        return Vec::new();
    }
    others.extend(
        (!words.is_empty()).then(|| json!({ "title": format!("{name}Name"), "type": "string", "enum": words })),
    );
    let mut named = Vec::new();
    for variant in &mut others {
        if let Some(title) = variant["title"].as_str().map(str::to_owned) {
            let reference = json!({ "$ref": format!("#/components/schemas/{title}") });
            named.push((title, std::mem::replace(variant, reference)));
        }
    }
    schema["oneOf"] = others.into();
    named
}

fn parameters(route: &Route, schemas: &mut SchemaGenerator) -> Vec<Value> {
    let in_path = [
        ("bucket", "The name of the bucket."),
        ("key", "The key, percent-encoded: any bytes, slashes too. In a table, also its attributes, as in `ada/1`."),
        ("extension", "The name of the extension."),
        ("request", "The name of the request's type, such as `GetCount`."),
    ];
    let in_path = in_path.into_iter().filter(|(name, _)| route.path.contains(&format!("{{{name}}}")));
    let in_path = in_path.map(|(name, text)| {
        json!({ "name": name, "in": "path", "required": true, "description": text, "schema": { "type": "string", "minLength": 1 } })
    });
    let headers = route.headers.iter();
    let headers = headers.map(
        |(name, text)| json!({ "name": name, "in": "header", "description": text, "schema": { "type": "string" } }),
    );
    let query = route.query.and_then(|query| query(schemas).get("properties")?.as_object().cloned());
    let query = query.unwrap_or_default().into_iter();
    let query = query.map(|(name, schema)| json!({ "name": name, "in": "query", "schema": without_null(schema) }));
    let mut parameters = Vec::from_iter(in_path.chain(query).chain(headers));
    if route.path.starts_with("/v1/") || route.path.ends_with("{key}") {
        let text = "The timeout in milliseconds, at most 60000; zero is the default. A watch adds it to `wait_ms`.";
        let schema = json!({ "type": "integer", "format": "uint32", "minimum": 0, "maximum": u32::MAX });
        parameters.push(json!({ "name": TIMEOUT, "in": "query", "description": text, "schema": schema }));
    }
    parameters
}

/// Removes `null` and the default from the schema of a query parameter, which can be absent but never null.
fn without_null(mut schema: Value) -> Value {
    if let Some(Value::Array(types)) = schema.get_mut("type") {
        types.retain(|name| name != "null");
    }
    if let Some(Value::Array(variants)) = schema.get_mut("anyOf") {
        variants.retain(|variant| variant["type"] != "null");
    }
    schema.as_object_mut().and_then(|schema| schema.remove("default"));
    schema
}
