//! Finds configurations that are embedded in other objects, as clusters and tools keep them.
//!
//! In: the text of a document. Out: the place of the configuration in it, and its text; `None` if
//! the document is a configuration itself. Supported are a ConfigMap (alone or in a list), with the
//! configuration under any key of its data, and the export of kube-scheduler-simulator. Any other
//! object is an error that names its kind.

use serde_json::Value;

use super::KIND;

/// Prefix of a configuration's API version.
const GROUP: &str = "kubescheduler.config.k8s.io/";
/// Key of the configuration in an export of kube-scheduler-simulator.
const EXPORTED: &str = "schedulerConfig";

/// Finds the configuration in a document, and returns its place and text.
pub(super) fn find(text: &str) -> Result<Option<(String, String)>, String> {
    // A text that is not YAML, or not a map, fails later, when it is parsed as a configuration.
    let options = serde_saphyr::options! { with_snippet: false };
    let Ok(document) = serde_saphyr::from_str_with_options::<Value>(text, options) else {
        return Ok(None);
    };
    if let (None, Some(config)) = (document.get("kind"), document.get(EXPORTED)) {
        return Ok(Some((EXPORTED.to_owned(), config.to_string())));
    }
    let text = |key: &str| document.get(key).and_then(Value::as_str);
    let is_of_scheduler = text("apiVersion").is_some_and(|version| version.starts_with(GROUP));
    let kind = text("kind").filter(|_| !is_of_scheduler).unwrap_or(KIND);
    let maps: Vec<&Value> = match (kind, document.get("items").and_then(Value::as_array)) {
        (KIND, _) => return Ok(None),
        ("ConfigMap", _) => vec![&document],
        ("List" | "ConfigMapList", Some(items)) => items.iter().collect(),
        _ => return Err(format!("kind: {kind:?} is not {KIND}")),
    };
    let mut found = maps.into_iter().flat_map(texts).filter(|(_, text)| is_configuration(text));
    match (found.next(), found.next()) {
        (Some((key, text)), None) => {
            Ok(Some((format!("data.{}", key.escape_debug()), text.to_owned())))
        }
        (None, _) => Err(format!("this {kind} has no {KIND} in its data")),
        (Some((first, _)), Some((second, _))) => Err(format!(
            "this {kind} has several configurations, {first:?} and {second:?}: put one of them \
             into a file of its own"
        )),
    }
}

/// Returns the texts in a ConfigMap's data, with their keys.
fn texts(map: &Value) -> impl Iterator<Item = (&str, &str)> {
    let data = map.get("data").and_then(Value::as_object).into_iter().flatten();
    data.filter_map(|(key, text)| Some((key.as_str(), text.as_str()?)))
}

fn is_configuration(text: &str) -> bool {
    let options = serde_saphyr::options! { with_snippet: false };
    let document: Result<Value, _> =
        serde_saphyr::from_str_with_options(super::first_document(text), options);
    document.is_ok_and(|document| document.get("kind").and_then(Value::as_str) == Some(KIND))
}
