//! Variables: the factors that a study uses as `${NAME}`. A variable sets no option, even if it has the name of one.

use serde_json::Value;

use super::design::setting_name;
use super::file::{Map, Mistake, Study, mistake};
use super::options::Known;

fn mentions(value: &Value, factor: &str) -> bool {
    value.to_string().replace('_', "-").contains(&format!("${{{factor}}}").replace('_', "-"))
}

/// Whether a study uses a factor as `${NAME}` in the value of an option.
pub(super) fn is_variable(study: &Study, factor: &str) -> bool {
    let of_quick = study.quick.iter().flat_map(|quick| [&quick.options, &quick.vary]);
    let mut values =
        [&study.options, &study.vary].into_iter().chain(of_quick).flat_map(Map::values);
    values.any(|value| mentions(value, factor))
}

/// Returns the variables that have the name of an option, unless `options` says whether they set it.
pub(super) fn ambiguous<'s>(study: &'s Study, known: &Known) -> Vec<&'s String> {
    let is_ambiguous = |factor: &str| {
        let Some(option) = setting_name(factor, known) else { return false };
        let settles = |(name, value): (&String, &Value)| {
            setting_name(name, known) == Some(option)
                && (value.is_null() || mentions(value, factor))
        };
        is_variable(study, factor) && !study.options.iter().any(settles)
    };
    let lists = study.vary.iter().filter(|(_, levels)| levels.is_array());
    lists.map(|(factor, _)| factor).filter(|factor| is_ambiguous(factor)).collect()
}

/// Refuses a study whose author may expect a variable to set the option of its name.
pub(super) fn check(study: &Study, known: &Known) -> Result<(), Mistake> {
    let Some(name) = ambiguous(study, known).into_iter().next() else { return Ok(()) };
    mistake(
        format!("vary.{name}"),
        format!(
            "`{name}` is both a variable and an option; under `options`, write `{name}: \"${{{name}}}\"` to set \
             the option too, or `{name}: null` to leave it out"
        ),
    )
}
