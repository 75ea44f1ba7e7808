//! The form of a job file, for editors as a JSON Schema and for people as tables.
//!
//! Both come from the types that read the file ([`cell::spec`]) and from their documentation, so they cannot
//! fall behind.

use cell::spec::JobSpec;
use schemars::generate::SchemaSettings;
use serde_json::{Map, Value, json};

use crate::alias::{ALIASES, alias_of};

/// Returns the JSON Schema of a job.
#[must_use]
pub fn schema() -> Value {
    let mut schema = without_aliases();
    for (path, field, alias) in ALIASES {
        let object = path.split('.').fold(&mut schema, |it, step| &mut it["properties"][step]);
        object["properties"][alias] = object["properties"][field].clone();
    }
    schema
}

fn without_aliases() -> Value {
    let mut settings = SchemaSettings::draft07();
    settings.inline_subschemas = true;
    let mut schema = settings.into_generator().into_root_schema_for::<JobSpec>().to_value();
    tidy(&mut schema);
    schema["title"] = json!("Job of a cell manager");
    schema
}

/// Brings a schema into the form that people write: without `null`, with the ranges that the documentation
/// states, and without links to the code.
fn tidy(schema: &mut Value) {
    match schema {
        Value::Array(all) => all.iter_mut().for_each(tidy),
        Value::Object(object) => {
            object.values_mut().for_each(tidy);
            object.remove("format");
            if object.get("default") == Some(&Value::Null) {
                object.remove("default");
            }
            if let Some(Value::Array(types)) = object.get_mut("type") {
                types.retain(|it| it != "null");
                if let [only] = types.as_slice() {
                    object["type"] = only.clone();
                }
            }
            if let Some(Value::Array(any)) = object.get_mut("anyOf") {
                any.retain(|it| it["type"] != "null");
                if let [Value::Object(only)] = any.as_mut_slice() {
                    let only = std::mem::take(only);
                    object.remove("anyOf");
                    for (key, value) in only {
                        object.entry(key).or_insert(value);
                    }
                }
            }
            let Some(Value::String(text)) = object.get_mut("description") else { return };
            *text = text.replace("[`", "`").replace("`]", "`");
            let stated = range(text);
            *text = text.replace("..=", " to ").replace('\n', " ");
            let range = stated.filter(|_| object.get("type") == Some(&json!("integer")));
            if let Some((least, most)) = range {
                object.insert("minimum".to_owned(), json!(least));
                object.insert("maximum".to_owned(), json!(most));
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Finds the first range in a text, `1..=16`.
fn range(text: &str) -> Option<(u64, u64)> {
    let (before, after) = text.split_once("..=")?;
    let is_digit = |c: char| c.is_ascii_digit();
    let least = before.rsplit(|c| !is_digit(c)).next()?;
    let most = after.split(|c| !is_digit(c)).next()?;
    Some((least.parse().ok()?, most.parse().ok()?))
}

/// Kind of object in a job file.
struct Object<'a> {
    /// Path of the first field that holds one, such as `run.schedule`; empty for the job itself.
    path: String,
    schema: &'a Value,
    /// All objects of this kind in the examples.
    examples: Vec<&'a Value>,
}

/// Finds the kinds of objects that a job consists of. Those with the same fields are one.
fn find<'a>(objects: &mut Vec<Object<'a>>, path: &str, schema: &'a Value, examples: &[&'a Value]) {
    let fields = &schema["properties"];
    match objects.iter_mut().find(|known| known.schema["properties"] == *fields) {
        Some(known) => known.examples.extend(examples),
        None => {
            objects.push(Object { path: path.to_owned(), schema, examples: examples.to_vec() });
        }
    }
    for (name, field) in fields.as_object().into_iter().flatten() {
        let Some((suffix, part)) = parts(field) else { continue };
        let values = examples.iter().filter_map(|it| it.get(name));
        let values: Vec<&Value> =
            if suffix.is_empty() { values.collect() } else { values.flat_map(children).collect() };
        let dot = if path.is_empty() { "" } else { "." };
        find(objects, &format!("{path}{dot}{name}{suffix}"), part, &values);
    }
}

/// Describes every field of a job file in tables, one for each kind of object. `examples` are jobs that
/// together use every field.
#[must_use]
pub fn tables(examples: &[Value]) -> String {
    let (schema, mut objects) = (without_aliases(), Vec::new());
    find(&mut objects, "", &schema, &examples.iter().collect::<Vec<_>>());
    objects.iter().map(|object| table(object, &objects)).collect()
}

fn table(object: &Object<'_>, all: &[Object<'_>]) -> String {
    let Object { path, schema, examples } = object;
    let title = if path.is_empty() { "The job".to_owned() } else { format!("`{path}`") };
    let mut text =
        format!("### {title}\n\n| field | value | default | example |\n|---|---|---|---|\n");
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        let is_needed = schema["required"].as_array().is_some_and(|it| it.contains(&json!(name)));
        let part = parts(field);
        let left_out = match field.get("default") {
            _ if is_needed => "required".to_owned(),
            _ if part.is_some() => String::new(),
            Some(default) if !is_empty(default) => format!("`{}`", flow(default)),
            _ => String::new(),
        };
        let about = field["description"].as_str().unwrap_or_default().replace('\n', " ");
        let kind = match part.and_then(|(_, part)| path_of(all, part)) {
            Some(path) => format!("See `{path}`."),
            None => kind(field),
        };
        let example = examples.iter().find_map(|it| it.get(name)).filter(|_| part.is_none());
        let example = example.map(|it| format!("`{}`", flow(it))).unwrap_or_default();
        let alias = alias_of(path, name).map(|it| format!(" or `{it}`")).unwrap_or_default();
        text.push_str(&format!(
            "| `{name}`{alias} | {} | {left_out} | {} |\n",
            cell_text(format!("{kind} {about}").trim()),
            cell_text(&example)
        ));
    }
    text.push('\n');
    text
}

fn path_of<'a>(all: &'a [Object<'_>], part: &Value) -> Option<&'a str> {
    let known = all.iter().find(|known| known.schema["properties"] == part["properties"]);
    known.map(|known| known.path.as_str())
}

fn children(value: &Value) -> Vec<&Value> {
    match value {
        Value::Array(all) => all.iter().collect(),
        Value::Object(all) => all.values().collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Vec::new(),
    }
}

/// Returns the object that a field consists of, or a list or map of which, with what follows the field's name
/// in a path.
fn parts(field: &Value) -> Option<(&'static str, &Value)> {
    let has_fields = |it: &&Value| it.get("properties").is_some();
    let of = |key: &str| field.get(key).filter(has_fields);
    Some(field)
        .filter(has_fields)
        .map(|it| ("", it))
        .or_else(|| of("items").map(|it| ("[]", it)))
        .or_else(|| of("additionalProperties").map(|it| (".NAME", it)))
}

/// Describes the kind of a value in a few words.
fn kind(field: &Value) -> String {
    let words: Vec<&str> = names(field);
    if !words.is_empty() {
        let words: Vec<String> = words.into_iter().map(|word| format!("`{word}`")).collect();
        return format!("{}.", words.join(", "));
    }
    if let Some(title) = field["title"].as_str().filter(|_| field.get("properties").is_none()) {
        return format!("{}.", capital(title));
    }
    match field["type"].as_str() {
        Some("integer") => match (field["minimum"].as_u64(), field["maximum"].as_u64()) {
            // The description says it.
            (_, Some(_)) => String::new(),
            _ => "Whole number.".to_owned(),
        },
        Some("boolean") => "`true` or `false`.".to_owned(),
        Some("string") => "Text.".to_owned(),
        Some("array") => match kind(&field["items"]) {
            of if of.starts_with('`') => format!("List of {of}"),
            _ => "List.".to_owned(),
        },
        Some("object") => "Map.".to_owned(),
        _ => String::new(),
    }
}

/// Returns the words that a field may be, if it is one of a few.
fn names(field: &Value) -> Vec<&str> {
    let all = field["oneOf"].as_array().into_iter().flatten();
    let constants = all.filter_map(|it| it["const"].as_str().or_else(|| it["enum"][0].as_str()));
    let listed = field["enum"].as_array().into_iter().flatten().filter_map(Value::as_str);
    constants.chain(listed).collect()
}

fn capital(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map_or_else(String::new, |it| it.to_uppercase().chain(letters).collect())
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Array(all) => all.is_empty(),
        Value::Object(all) => all.is_empty() || all.values().all(is_empty),
        Value::Bool(_) | Value::Number(_) => false,
    }
}

/// Writes a value as in a job file, on one line.
fn flow(value: &Value) -> String {
    match value {
        Value::String(text) if is_plain(text) => text.clone(),
        Value::Array(all) => format!("[{}]", all.iter().map(flow).collect::<Vec<_>>().join(", ")),
        Value::Object(all) => flow_of_fields(all),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.to_string(),
    }
}

fn flow_of_fields(fields: &Map<String, Value>) -> String {
    let fields = fields.iter().map(|(name, value)| format!("{name}: {}", flow(value)));
    format!("{{ {} }}", fields.collect::<Vec<_>>().join(", "))
}

/// Returns whether a text needs no quotes in YAML.
fn is_plain(text: &str) -> bool {
    let is_safe = |c: char| c.is_alphanumeric() || " ./$_-*:@".contains(c);
    text.starts_with(|c: char| c.is_alphanumeric() || "./$".contains(c))
        && text.chars().all(is_safe)
        && !text.contains(": ")
}

/// Makes a text fit into a cell of a table.
fn cell_text(text: &str) -> String {
    text.replace('|', "\\|")
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use cell::{JobKind, UserId};
    use serde::Deserialize;

    use super::*;

    fn root() -> &'static Path {
        Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap()
    }

    fn examples() -> Vec<Value> {
        let text = std::fs::read_to_string(root().join("examples/every-field.yaml")).unwrap();
        text.split("\n---\n").map(|part| serde_saphyr::from_str(part).unwrap()).collect()
    }

    #[test]
    fn the_manual_has_every_field_with_an_allowed_example() {
        let examples = examples();
        for example in &examples {
            let spec = JobSpec::deserialize(example).unwrap();
            let spec = crate::owned(spec, "somebody");
            cell::spec::read_job(&spec, JobKind::Job, UserId(0), None).unwrap();
        }
        let (schema, mut objects) = (without_aliases(), Vec::new());
        find(&mut objects, "", &schema, &examples.iter().collect::<Vec<_>>());
        for Object { path, schema, examples } in &objects {
            for name in schema["properties"].as_object().unwrap().keys() {
                let is_there = examples.iter().any(|it| it.get(name).is_some());
                assert!(is_there, "examples/every-field.yaml has no `{name}` in `{path}`");
            }
        }

        let path = root().join("docs/reference/job-file.md");
        let manual = std::fs::read_to_string(&path).unwrap();
        let (begin, end) = ("<!-- fields: made from the code -->\n", "<!-- end of fields -->");
        let (before, rest) = manual.split_once(begin).unwrap();
        let (present, after) = rest.split_once(end).unwrap();
        let tables = format!("\n{}", tables(&examples));
        if present != tables && std::env::var_os("UPDATE_DOCS").is_some() {
            std::fs::write(&path, format!("{before}{begin}{tables}{end}{after}")).unwrap();
        } else {
            assert_eq!(
                present, tables,
                "run this test with UPDATE_DOCS=1 to regenerate docs/reference/job-file.md"
            );
        }
    }

    /// Sets a number in a job, and returns whether the job is refused because of that field.
    fn is_refused(job: &Value, path: &[String], number: u64) -> bool {
        let mut job = job.clone();
        let field = path.iter().fold(&mut job, |it, name| match name.parse::<usize>() {
            Ok(index) => &mut it[index],
            Err(_) => &mut it[name.as_str()],
        });
        *field = json!(number);
        let Ok(spec) = JobSpec::deserialize(&job) else { return true };
        let spec = crate::owned(spec, "somebody");
        cell::spec::read_job(&spec, JobKind::Job, UserId(0), None).is_err()
    }

    fn ranges(
        path: &[String],
        schema: &Value,
        example: &Value,
        check: &mut dyn FnMut(&[String], u64),
    ) {
        for (name, field) in schema["properties"].as_object().into_iter().flatten() {
            let Some(value) = example.get(name) else { continue };
            let path = [path, std::slice::from_ref(name)].concat();
            if let Some(most) = field["maximum"].as_u64() {
                check(&path, most + 1);
            }
            match parts(field) {
                Some(("", part)) => ranges(&path, part, value, check),
                Some((_, part)) => {
                    let keys: Vec<String> = match value {
                        Value::Array(all) => (0..all.len()).map(|at| at.to_string()).collect(),
                        Value::Object(all) => all.keys().cloned().collect(),
                        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {
                            Vec::new()
                        }
                    };
                    for (key, inner) in keys.into_iter().zip(children(value)) {
                        ranges(&[path.clone(), vec![key]].concat(), part, inner, check);
                    }
                }
                None => {}
            }
        }
    }

    #[test]
    fn nothing_above_a_stated_range_is_allowed() {
        let mut count = 0;
        for example in examples() {
            ranges(&[], &schema(), &example, &mut |path, above| {
                count += 1;
                assert!(is_refused(&example, path, above), "{} may be {above}", path.join("."));
            });
        }
        assert!(count >= 15, "only {count} ranges are stated");
    }
}
