//! Captions, made from the options with which the runs of a figure or table were done.

use fauxmaster::metrics::distinct;

use super::options::Known;
use super::plan::Planned;
use super::variables::is_variable;
use crate::number::share;

/// Puts the values of these configurations in the place of `${OPTION}`, `${OPTION.PART}` and `${FACTOR}`. Anything
/// else stays as it is, since captions of stored studies may have such text; [`warning`] names it.
pub(super) fn filled(caption: &str, study: &Planned, configurations: &[usize]) -> String {
    let mut parts = caption.split("${");
    let (mut filled, known) =
        (parts.next().unwrap_or_default().to_owned(), Known::of(study.study.run));
    for part in parts {
        let found = part.split_once('}').and_then(|(name, rest)| {
            Some(values(name, study, &known, configurations)?.join(", ") + rest)
        });
        filled += &found.unwrap_or_else(|| format!("${{{part}"));
    }
    filled
}

/// Says that a filled caption still has a placeholder.
pub(super) fn warning(name: &str, caption: Option<&String>) -> Option<String> {
    let (unknown, _) = caption?.split_once("${")?.1.split_once('}')?;
    Some(format!(
        "warning: the caption of `{name}` keeps `${{{}}}`, which is no factor and no option that its runs were given\n",
        unknown.replace(char::is_control, " ")
    ))
}

fn values(
    name: &str,
    study: &Planned,
    known: &Known,
    configurations: &[usize],
) -> Option<Vec<String>> {
    let (name, is_percent) = name.strip_suffix('%').map_or((name, false), |it| (it, true));
    let (name, part) = name.split_once('.').map_or((name, None), |it| (it.0, Some(it.1)));
    let factor = study.design.factor(name, "").ok();
    let shows_level = is_variable(&study.study, name);
    let one = |&configuration: &usize| {
        let level = || Some(study.design.level(configuration, factor?).to_owned());
        let of_option =
            known.value(name, study.shown_arguments(configuration), &study.requests[configuration]);
        let whole = of_option.filter(|_| !shows_level).or_else(level)?;
        let value = match part {
            Some(part) => {
                whole.split(',').find_map(|it| it.strip_prefix(part)?.strip_prefix('='))?
            }
            None => &whole,
        };
        Some(value.parse().ok().filter(|_| is_percent).map_or(value.to_owned(), share))
    };
    Some(distinct(configurations.iter().filter_map(one))).filter(|it| !it.is_empty())
}

/// Returns a sentence with the options that all these configurations were given.
pub(super) fn common_options(study: &Planned, configurations: &[usize]) -> String {
    let arguments = |at: usize| study.shown_arguments(configurations[at]);
    let is_common = |it: &&String| (1..configurations.len()).all(|at| arguments(at).contains(it));
    let common: Vec<&str> =
        arguments(0).iter().filter(is_common).map(|it| it.trim_start_matches('-')).collect();
    if common.is_empty() { String::new() } else { format!(" Options: {}.", common.join("; ")) }
}
