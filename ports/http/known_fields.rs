//! The fields that a JSON body may have, by its schema. Serde would skip an unknown field, and take `null` for a field
//! that was left out: a condition whose value is `null` by mistake would be no condition.

use cartwheel_items::Members;
use schemars::{JsonSchema, schema_for};
use serde_json::Value;
use serde_json::value::RawValue;

use crate::problem::Problem;

/// Refuses the first field of the body that is `null`, or that the schema of `T` lacks. Stored values are not searched.
pub fn check<T: JsonSchema>(body: &[u8]) -> Result<(), Problem> {
    let schema = schema_for!(T).to_value();
    match serde_json::from_slice(body).ok().and_then(|body| first_fault(&schema, &schema, body)) {
        Some(cause) => Err(Problem::bad_request(format!("invalid body: {cause}"))),
        None => Ok(()),
    }
}

fn first_fault(root: &Value, schema: &Value, body: &RawValue) -> Option<String> {
    if let Some(reference) = schema["$ref"].as_str() {
        return first_fault(root, root.pointer(reference.strip_prefix('#')?)?, body);
    }
    if let Some(variants) = schema["oneOf"].as_array().or(schema["anyOf"].as_array()) {
        let mut fitting = variants.iter().filter(|variant| has_required_fields(variant, body));
        return fitting.find_map(|variant| first_fault(root, variant, body));
    }
    if let Some(items) = schema.get("items") {
        let elements: Vec<&RawValue> = serde_json::from_str(body.get()).ok()?;
        return elements.into_iter().find_map(|element| first_fault(root, items, element));
    }
    let known = schema["properties"].as_object()?;
    members(body)?.0.into_iter().find_map(|(name, value)| {
        // A field has an alias with hyphens, which its schema does not list.
        match known.get(&name.replace('-', "_")) {
            Some(_) if value.get() == "null" => Some(format!("`{name}` is null: give it a value, or leave it out")),
            Some(schema) => first_fault(root, schema, value),
            None => {
                let names = Vec::from_iter(known.keys().map(|name| format!("`{name}`")));
                Some(format!("unknown field `{name}`, expected one of {}", names.join(", ")))
            }
        }
    })
}

fn members(object: &RawValue) -> Option<Members<&RawValue>> {
    serde_json::from_str(object.get()).ok()
}

fn has_required_fields(schema: &Value, body: &RawValue) -> bool {
    let mut required = schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let members = members(body);
    required.all(|name| members.as_ref().is_some_and(|members| members.0.contains_key(name)))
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
        let cause = |body: Value| {
            check::<Command>(body.to_string().as_bytes()).err().map(|problem| problem.detail().to_owned())
        };
        let nested = cause(json!({ "changes": [{ "Add": { "node": 1 } }, { "Move": { "node": 1, "rack": "a" } }] }));
        assert_eq!(nested.unwrap(), "invalid body: unknown field `rack`, expected one of `node`, `zone`");
        let null = cause(json!({ "changes": [{ "Move": { "node": 1, "zone": null } }] }));
        assert!(null.unwrap().contains("`zone` is null"));
        assert!(cause(json!({ "change": [] })).unwrap().ends_with("`changes`"));
        assert_eq!(cause(json!({ "changes": [null, { "Move": { "node": 1, "zone": "a" } }] })), None);
    }
}
