//! Variables: the factors that a study uses as `${NAME}`. A new option never takes such a name away.
//!
//! Up to release 0.5, a variable with the name of an option also set that option. This stays so for the options of
//! those releases, whose names are frozen here. Every other option yields to a variable, so a new option needs no entry.
//!
//! Releases 0.4 and 0.5 took names from earlier studies. A study that is refused because of such a name is read again as
//! the earlier release read it.

use serde_json::Value;

use super::code::parameter_name;
use super::design::Factor;
use super::file::{Map, Run, Source, Study};
use super::lab::Lab;
use super::options::Known;
use super::plan::Planned;

/// A release in which a variable also set the option of its name. Later releases do not belong here.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Release {
    /// The first release with studies.
    V0_3,
    V0_4,
    #[default]
    V0_5,
}

impl Release {
    const ALL: [Self; 3] = [Self::V0_3, Self::V0_4, Self::V0_5];

    /// Returns the options and aliases that this release added to a command. Never extend these lists.
    fn added_options(self, run: Run) -> impl Iterator<Item = &'static str> {
        let names = match (run, self) {
            (Run::Replay, Self::V0_3) => {
                "accounting after-eviction auto-limits back-off band-ratio budget cells children \
                 cluster columns commit conflicts decision-time drain for from gang-rack \
                 half-life lenient load machines-fail master-away master-outage never-ran \
                 no-cache no-equivalence no-index offered-load oracle pass-every policy \
                 preemption-cost preset queue reclaim recorded sample sample-every scale \
                 schedulers scheduling-interval service-decision-time spread start thresholds \
                 trace until usage-ratio warm-up weights"
            }
            (Run::Replay, Self::V0_4) => {
                "autoscaler carbon catalog catalogue checkpoint-interval cpu-contention \
                 fewest-machines grace-period ignore-settings migrate migration-budget \
                 per-processor power-model rent-after rules slurm-conf speeds spot-rate \
                 spot-series start-delay"
            }
            (Run::Replay, Self::V0_5) => {
                "check-invariants machine-mtbf max-cpu-unserved max-memory-shortage rack-mtbf \
                 racks redeploy repair-time right-size series-start speeds-relative-to \
                 spread-services taint-gpu-nodes usage whole-gpus"
            }
            (Run::Pack, Self::V0_3) => {
                "accounting at clone cluster columns lenient machines manifests no-cache \
                 no-equivalence no-index policy queue sample start trace usage-ratio"
            }
            (Run::Pack, Self::V0_4) => "slurm-conf",
            (Run::Pack, Self::V0_5) | (Run::Inflate, _) => "",
            (Run::Compact, Self::V0_3) => {
                "accounting at clone cluster columns lenient manifests no-cache no-equivalence \
                 no-index pending-allowance policy queue sample trace transform trials \
                 usage-ratio"
            }
            (Run::Compact, Self::V0_4) => "keep-constraints machine-order pending-share slurm-conf",
            (Run::Compact, Self::V0_5) => "racks spread spread-services taint-gpu-nodes whole-gpus",
        };
        names.split_whitespace()
    }

    /// Returns the release in which a name became an option or a policy's parameter; `None` if it was neither in 0.5.
    fn adding(name: &str, run: Run) -> Option<Self> {
        if parameter_name(name).is_some() {
            return Some(Self::V0_5);
        }
        let name = name.replace('_', "-");
        Self::ALL.into_iter().find(|release| release.added_options(run).any(|added| added == name))
    }
}

/// Whether a study uses a factor as `${NAME}` in the value of an option.
fn is_variable(study: &Study, factor: &str) -> bool {
    let placeholder = format!("${{{factor}}}").replace('_', "-");
    let of_quick = study.quick.iter().flat_map(|quick| [&quick.options, &quick.vary]);
    let mut values =
        [&study.options, &study.vary].into_iter().chain(of_quick).flat_map(Map::values);
    values.any(|value| value.to_string().replace('_', "-").contains(&placeholder))
}

/// Whether a factor is a variable that sets no option, even if there is an option of its name.
pub(super) fn is_only_variable(study: &Study, factor: &str) -> bool {
    Release::adding(factor, study.run).is_none_or(|release| release > study.read_as)
        && is_variable(study, factor)
}

/// Whether `${NAME}` in a caption is the factor's level, even if there is an option of the factor's name.
pub(super) fn caption_shows_level(study: &Study, factor: &Factor) -> bool {
    // The option may be newer than the stored plan whose captions are made again.
    let is_new_name = Release::adding(&factor.name, study.run).is_none();
    let has_named_levels = study.vary.get(&factor.name).is_some_and(Value::is_object);
    factor.hides_option || is_new_name && (has_named_levels || is_variable(study, &factor.name))
}

/// Returns the variables of a study that have been setting an option since a release after this one.
fn names_taken_after(release: Release, study: &Study) -> Vec<&str> {
    let is_taken = |name: &str| Release::adding(name, study.run) > Some(release);
    let lists = study.vary.iter().filter(|(_, levels)| levels.is_array());
    let names = lists.map(|(name, _)| name.as_str());
    names.filter(|name| is_taken(name) && is_variable(study, name)).collect()
}

/// Plans a study, and tells the user of each variable that does not set the option of its name.
pub(super) fn plan(
    prefix: &str,
    source: &Source,
    is_quick: bool,
    lab: &Lab<'_>,
) -> anyhow::Result<Planned> {
    let plan_as = |release| {
        let mut source = source.clone();
        source.study.read_as = release;
        lab.attempt(|| Planned::new(prefix.to_owned(), &source, is_quick, lab))
    };
    let planned = plan_as(Release::V0_5).or_else(|refusal| {
        let mut tried = Vec::new();
        let mut other_refusal = None;
        for release in [Release::V0_4, Release::V0_3] {
            let names = names_taken_after(release, &source.study);
            if names == tried {
                continue;
            }
            let reading = format!("`{}` as only a variable", names.join("` and `"));
            match plan_as(release) {
                Ok(planned) => {
                    lab.host.note(&format!(
                        "note: the study takes {reading}, because the option of that name is refused: {refusal:#}"
                    ));
                    return Ok(planned);
                }
                Err(error) if error.to_string() == refusal.to_string() => {}
                Err(error) => _ = other_refusal.get_or_insert(format!("with {reading}: {error:#}")),
            }
            tried = names;
        }
        Err(match other_refusal {
            Some(other) => anyhow::anyhow!("{refusal:#}; {other}"),
            None => refusal,
        })
    })?;

    for note in notes_on_new_options(&source.study, &Known::of(source.study.run)) {
        lab.host.note(&note);
    }
    Ok(planned)
}

/// Names each variable that hides an option from after 0.5, unless the study sets that option itself.
fn notes_on_new_options(study: &Study, known: &Known) -> Vec<String> {
    let option_of = |name: &str| known.find(name).map(|(usual, _)| usual);
    let mut notes = Vec::new();
    for (name, levels) in &study.vary {
        let Some(option) = option_of(name) else { continue };
        let is_set = study.options.keys().any(|other| option_of(other) == Some(option));
        if levels.is_array() && is_only_variable(study, name) && !is_set {
            notes.push(format!(
                "note: the study takes `{name}` as only a variable, because it uses `${{{name}}}`; \
                 to set the option too, add `{option}: \"${{{name}}}\"` to `options`"
            ));
        }
    }
    notes
}

#[cfg(test)]
mod tests {
    use clap::{Arg, ArgAction};

    use super::*;
    use crate::study::design::design;

    /// The options of `pack` in a future release. One of them is so far an option of `replay` alone.
    fn future_options() -> Known {
        let added = [
            Arg::new("zone-size").long("zone-size").alias("zones"),
            Arg::new("tidy").long("tidy").action(ArgAction::SetTrue),
            Arg::new("racks").long("racks"),
        ];
        Known::with_parser(Run::Pack, Run::Pack.command().parser().args(added))
    }

    fn study(fields: &str) -> Study {
        Source::parse(None, format!("run: pack\n{fields}")).unwrap().study
    }

    /// Returns the arguments of the first configuration.
    fn arguments(study: &Study, known: &Known) -> Vec<String> {
        let (_, settings) = design(study, false, known).unwrap();
        let each =
            settings[0].iter().map(|set| known.arguments(&set.name, &set.value, "").unwrap());
        each.flatten().collect()
    }

    #[test]
    fn a_future_option_leaves_a_variable_its_meaning() {
        let future = future_options();
        for name in ["zone-size", "zone_size", "zones", "tidy", "racks"] {
            let study = study(&format!(
                "options: {{ trace: 'cell:${{{name}}}' }}\nvary: {{ {name}: [2, 3] }}"
            ));
            assert_eq!(arguments(&study, &Known::of(Run::Pack)), ["--trace=cell:2"]);
            assert_eq!(arguments(&study, &future), ["--trace=cell:2"]);
            assert_eq!(notes_on_new_options(&study, &future).len(), 1);

            let (stored, _) = design(&study, false, &Known::of(Run::Pack)).unwrap();
            assert!(caption_shows_level(&study, &stored.factors[0]));
        }
    }

    #[test]
    fn a_future_option_can_be_a_factor_and_can_take_a_variable() {
        let future = future_options();
        let plain = study("vary: { zone-size: [2, 3] }");
        assert_eq!(arguments(&plain, &future), ["--zone-size=2"]);
        assert!(!caption_shows_level(
            &plain,
            &design(&plain, false, &future).unwrap().0.factors[0]
        ));

        let explicit = study(
            "options: { trace: 'cell:${zones}', zone-size: '${zones}', tidy: '${tidy}' }
vary: { zones: [2, 3], tidy: [true, false] }",
        );
        assert_eq!(arguments(&explicit, &future), ["--tidy", "--trace=cell:2", "--zone-size=2"]);
        assert!(notes_on_new_options(&explicit, &future).is_empty());
    }

    #[test]
    fn named_levels_keep_their_place_in_a_caption() {
        let study = study("vary: { zones: { few: { machines: 2 }, many: { machines: 9 } } }");
        let (design, _) = design(&study, false, &future_options()).unwrap();
        assert!(caption_shows_level(&study, &design.factors[0]));
    }

    #[test]
    fn a_variable_still_sets_an_option_of_release_0_5() {
        let study = study("options: { trace: 'cell:${machines}' }\nvary: { machines: [2, 3] }");
        assert_eq!(arguments(&study, &future_options()), ["--machines=2", "--trace=cell:2"]);
    }

    #[test]
    fn the_frozen_names_are_options() {
        for run in Run::ALL {
            let known = Known::of(run);
            for name in Release::ALL.into_iter().flat_map(|release| release.added_options(run)) {
                assert!(known.find(name).is_some(), "{name}");
            }
        }
    }
}
