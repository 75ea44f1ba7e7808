//! The warnings that the runs of a study have given, each once and with its cure.

use std::collections::BTreeSet;

use warnings::{Spelling, Warning};

use super::{Caution, Check};
use crate::number::counted;
use crate::report::LINES_MAX;

/// An offered load that is missed by less than this share is worth only a note. Our choice.
const LOAD_ERROR_MAX: f64 = 0.05;

/// The warnings of several runs about one matter.
struct Matter {
    key: String,
    warnings: Vec<Warning>,
    configurations: BTreeSet<usize>,
}

impl Check<'_> {
    /// Returns the warnings of all runs. `traps` has those about custom policies.
    pub(super) fn of_runs(&self) -> Vec<Caution> {
        let mut matters: Vec<Matter> = Vec::new();
        for configuration in 0..self.results.study.requests.len() {
            let warnings =
                self.results.records(configuration).flat_map(|record| record.header().warnings());
            for warning in warnings.filter(|warning| !warning.is_about_custom_policy()) {
                let key = warning.matter();
                let position =
                    matters.iter().position(|matter| matter.key == key).unwrap_or_else(|| {
                        matters.push(Matter {
                            key,
                            warnings: Vec::new(),
                            configurations: BTreeSet::new(),
                        });
                        matters.len() - 1
                    });
                matters[position].warnings.push(warning);
                matters[position].configurations.insert(configuration);
            }
        }

        let caution = |Matter { warnings, configurations, .. }: &Matter| {
            let scope =
                if warnings[0].is_oracle() { String::new() } else { self.scope(configurations) };
            let cure = Self::cure(&warnings[0]).map_or(String::new(), |cure| format!("; {cure}"));
            let is_slight = |warning: &Warning| matches!(warning, Warning::OfferedLoadMissed { load, wanted } if (load / wanted - 1.0).abs() < LOAD_ERROR_MAX);
            let new = if warnings.iter().all(is_slight) { Caution::note } else { Caution::warning };
            new(format!("{scope}{}{cure}", Warning::merged(warnings, Spelling::Study)))
        };
        let mut cautions: Vec<Caution> = matters.iter().take(LINES_MAX).map(caution).collect();
        if matters.len() > LINES_MAX {
            let others = counted(matters.len() - LINES_MAX, "more warning");
            cautions
                .push(Caution::warning(format!("the files in the subfolder `runs` have {others}")));
        }
        cautions
    }

    /// Returns the cure of a warning whose own sentence has none.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "most sentences name their cure, or only state a fact"
    )]
    fn cure(warning: &Warning) -> Option<String> {
        let cure = match warning {
            Warning::Overload { .. } => {
                "to compare placement, lower `offered-load` or add machines"
            }
            Warning::UnplaceableTasks { .. } | Warning::TasksBeyondMarket => {
                "add larger machines, or remove these jobs from the trace"
            }
            Warning::TasksLeftWaiting { can_drain: false, .. } => {
                "check that the cell can ever hold these tasks"
            }
            Warning::TasksNeverArrived { .. } => "add `drain: true`, or replay for longer",
            Warning::OfferedLoadMissed { .. } => {
                "use a trace with more machines, so that one machine matters less"
            }
            Warning::DecidingTask { .. } | Warning::SearchExhausted { .. } => {
                "raise the share in `fewest-machines`"
            }
            Warning::TypeExhausted { .. } => "raise it, unless that limit is intended",
            Warning::DemandAssumed { .. } | Warning::TasksWithoutUsage { .. } => {
                "give the measured usage in `usage`"
            }

            Warning::Oracle { .. } | Warning::QueueOracle { .. } => {
                "take the results as a bound, which no real scheduler reaches"
            }
            _ => return None,
        };
        Some(cure.to_owned())
    }
}
