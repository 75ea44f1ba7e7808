//! The JSON Schema of study files, for editors.

use serde_json::{Value, json};

use super::file::{Map, Run, Study};
use super::options::Known;

/// Returns the schema, with the options of each command.
#[must_use]
pub fn schema() -> Value {
    let mut schema = schemars::schema_for!(Study).to_value();
    schema["properties"]["vary"]["additionalProperties"] = json!({
        "anyOf": [
            { "type": "array", "minItems": 1 },
            { "type": "object", "minProperties": 1, "additionalProperties": { "type": ["object", "null"] } },
        ],
    });
    let of_command = |run: Run| {
        let options: Map = Known::of(run).schemas().collect();
        json!({
            "if": { "properties": { "run": { "const": run.name() } } },
            "then": { "properties": { "options": {
                "properties": options,
                "patternProperties": { "^policy[.]": {} },
                "additionalProperties": false,
            } } },
        })
    };
    schema["allOf"] = json!(Run::ALL.map(of_command));
    schema
}
