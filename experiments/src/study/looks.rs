//! The colours and markers of a study's series and bars. A policy has the same look in every figure of every study.

use fauxmaster::metrics::distinct;

use super::plan::Planned;
use crate::chart::look::Choice;

/// Returns the look of each group of configurations in a figure.
/// What a [`Choice`] leaves open follows from the group's place in the legend.
pub(super) fn of_groups(study: &Planned, groups: &[Group<'_>]) -> Vec<Choice> {
    let mut choices = vec![Choice::default(); groups.len()];
    for option in ["--policy=", "--queue="] {
        let names: Vec<Option<&str>> =
            groups.iter().map(|group| group.common_value(study, option)).collect();
        // A figure of one policy at several loads tells the loads apart, and not the policy from others.
        let is_one_series = groups.iter().all(|group| group.levels.is_empty()) && groups.len() == 1;
        let tells_apart = distinct(&names).len() > 1 || is_one_series && option == "--policy=";
        if tells_apart {
            for (choice, name) in choices.iter_mut().zip(names) {
                *choice = name.map(Choice::of_policy).unwrap_or_default();
            }
            break;
        }
    }

    for (choice, group) in choices.iter_mut().zip(groups) {
        for &(factor, level) in &group.levels {
            let factor = &study.design.factors[factor];
            let level = &factor.levels[level];
            let styles = &study.study.styles;
            if let Some(style) =
                styles.get(&format!("{}={level}", factor.name)).or(styles.get(level))
            {
                *choice = choice.with(style.colour, style.marker);
            }
        }
    }
    choices
}

/// The configurations that one series or one bar shows.
pub(super) struct Group<'a> {
    /// The factors that make the group, each with its level.
    pub levels: Vec<(usize, usize)>,
    pub configurations: &'a [usize],
}

impl Group<'_> {
    /// Returns the value of an option, if all configurations of the group give it the same.
    fn common_value<'s>(&self, study: &'s Planned, option: &str) -> Option<&'s str> {
        let value = |&configuration: &usize| {
            study.requests[configuration]
                .arguments
                .iter()
                .find_map(|argument| argument.strip_prefix(option))
        };
        match distinct(self.configurations.iter().map(value))[..] {
            [only] => only,
            _ => None,
        }
    }
}
