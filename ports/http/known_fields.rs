//! The fields that a JSON body may have, by its schema, for the error about an unknown field.

use schemars::{JsonSchema, schema_for};
use serde_json::Value;

use crate::problem::Problem;

/// Refuses the first field of the body that the schema of `T` lacks, and lists the fields that its object may have.
pub fn check<T: JsonSchema>(body: &Value) -> Result<(), Problem> {
    let schema = schema_for!(T).to_value();
    match first_unknown(&schema, &schema, body) {
        Some(cause) => Err(Problem::bad_request(format!("invalid body: {cause}"))),
        None => Ok(()),
    }
}

fn first_unknown(root: &Value, schema: &Value, body: &Value) -> Option<String> {
    if let Some(reference) = schema["$ref"].as_str() {
        return first_unknown(root, root.pointer(reference.strip_prefix('#')?)?, body);
    }
    if let Some(variants) = schema["oneOf"].as_array().or(schema["anyOf"].as_array()) {
        let mut fitting = variants.iter().filter(|variant| has_required_fields(variant, body));
        return fitting.find_map(|variant| first_unknown(root, variant, body));
    }
    if let Some(elements) = body.as_array() {
        return elements.iter().find_map(|element| first_unknown(root, &schema["items"], element));
    }
    let known = schema["properties"].as_object()?;
    body.as_object()?.iter().find_map(|(name, value)| match known.get(name) {
        Some(schema) => first_unknown(root, schema, value),
        None => {
            let names = Vec::from_iter(known.keys().map(|name| format!("`{name}`")));
            Some(format!("unknown field `{name}`, expected one of {}", names.join(", ")))
        }
    })
}

fn has_required_fields(schema: &Value, body: &Value) -> bool {
    let required = schema["required"].as_array().into_iter().flatten();
    required.filter_map(Value::as_str).all(|name| body.get(name).is_some())
}

#[cfg(test)]
#[expect(dead_code, reason = "only the schemas of the types are used")]
mod tests {
    use serde_json::json;

    use super::*;

    #[derive(JsonSchema)]
    struct Command {
        changes: Vec<Option<Change>>,
    }

    #[derive(JsonSchema)]
    enum Change {
        Add { node: u16 },
        Move { node: u16, zone: String },
    }

    #[test]
    fn the_known_fields_are_those_of_the_object_with_the_unknown_field() {
        let cause = |body| check::<Command>(&body).err().map(|problem| problem.detail().to_owned());
        let nested = cause(json!({ "changes": [{ "Add": { "node": 1 } }, { "Move": { "node": 1, "rack": "a" } }] }));
        assert_eq!(nested.unwrap(), "invalid body: unknown field `rack`, expected one of `node`, `zone`");
        assert!(cause(json!({ "change": [] })).unwrap().ends_with("`changes`"));
        assert_eq!(cause(json!({ "changes": [null, { "Move": { "node": 1, "zone": "a" } }] })), None);
    }
}
