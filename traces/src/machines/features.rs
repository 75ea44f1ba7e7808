//! Node features, and the expressions by which jobs ask for them: `fast&(amd|intel)`.
//!
//! A constraint has no "or". So each machine that meets an expression gets an attribute with that expression as its name.
//!
//! Source: `--constraint` in sbatch(1).

use cell::{Constraint, Machine, Predicate, Strength};

const PREFIX: &str = "feature/";

/// Most expressions of a table, most bytes of each, and most parentheses within each other. Our limits.
pub(crate) const COUNT_MAX: usize = 1000;
const LENGTH_MAX: usize = 4096;
const DEPTH_MAX: usize = 32;

/// Gives a machine a feature. `sinfo` writes `(null)` for none.
pub(crate) fn add(machine: &mut Machine, feature: &str) {
    if !["", "(null)"].contains(&feature) && feature.len() <= LENGTH_MAX {
        machine.attributes.insert(format!("{PREFIX}{feature}"), "true".to_owned());
    }
}

pub(crate) fn has_any(machine: &Machine) -> bool {
    machine.attributes.keys().any(|it| it.starts_with(PREFIX))
}

/// Gives a machine the features of another.
pub(crate) fn copy(from: &Machine, to: &mut Machine) {
    from.attributes.keys().filter_map(|it| it.strip_prefix(PREFIX)).for_each(|it| add(to, it));
}

/// Marks the machines that meet an expression, and returns the constraint for them; `None` if it has counts of nodes, or is
/// none. `[a|b]` is taken as `a|b`, although Slurm gives all nodes of the job the same one.
pub(crate) fn mark(machines: &mut [Machine], expression: &str) -> Option<Constraint> {
    (expression.len() <= LENGTH_MAX).then_some(())?;
    for machine in machines {
        let has = |name: &str| machine.attributes.contains_key(&format!("{PREFIX}{name}"));
        let (meets, rest) = evaluate(expression, &has, 0)?;
        rest.is_empty().then_some(())?;
        if meets {
            add(machine, expression);
        }
    }
    let attribute = format!("{PREFIX}{expression}");
    Some(Constraint { attribute, predicate: Predicate::Exists, strength: Strength::Hard })
}

/// Evaluates from left to right up to a closing parenthesis, and returns the rest from there.
fn evaluate<'a>(
    mut text: &'a str,
    has: &dyn Fn(&str) -> bool,
    depth: usize,
) -> Option<(bool, &'a str)> {
    let (mut all, mut is_or) = (true, false);
    loop {
        let (one, rest) = match text.trim_start().strip_prefix(['(', '[']) {
            Some(inside) => {
                let (one, rest) =
                    (depth < DEPTH_MAX).then(|| evaluate(inside, has, depth + 1))??;
                (one, rest.strip_prefix([')', ']'])?.trim_start())
            }
            None => {
                let (name, rest) =
                    text.split_at(text.find(['&', ',', '|', ')', ']']).unwrap_or(text.len()));
                let name = Some(name.trim())
                    .filter(|it| !it.is_empty() && !it.contains(['*', '(', '[']))?;
                (has(name), rest)
            }
        };
        all = if is_or { all || one } else { all && one };
        let Some(next) = rest.strip_prefix(['&', ',', '|']) else { return Some((all, rest)) };
        (text, is_or) = (next, rest.starts_with('|'));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_expression_marks_the_machines_that_meet_it() {
        let meeting = |expression| {
            let mut machines = ["amd", "amd fast", "intel fast", "arm"].map(|features| {
                let mut machine = Machine::default();
                features.split(' ').for_each(|it| add(&mut machine, it));
                machine
            });
            let rule = mark(&mut machines, expression)?;
            Some(machines.map(|it| u8::from(rule.holds(&it.attributes))))
        };
        assert_eq!(meeting("amd"), Some([1, 1, 0, 0]));
        assert_eq!(meeting("amd,fast"), Some([0, 1, 0, 0]));
        assert_eq!(meeting("[amd|arm]"), Some([1, 1, 0, 1]));
        assert_eq!(meeting("amd|intel&fast"), Some([0, 1, 1, 0]));
        assert_eq!(meeting("arm | (intel&fast)"), Some([0, 0, 1, 1]));
        for wrong in ["[amd*2&intel*1]", "(amd", "amd)", "amd&"] {
            assert_eq!(meeting(wrong), None, "{wrong}");
        }
    }
}
