//! The factorial design of a study: its factors, the configurations that are run, and their baselines.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use warnings::problem;

use super::code::parameter_name;
use super::file::{Map, Mistake, Quick, Seeds, Study, hint, mistake};
use super::options::{Known, written};
use super::variables::{self, is_variable};

/// Most runs of a study. Our limit, so that a slip of the pen does not fill the memory.
const RUNS_MAX: u64 = 1_000_000;

const SEED_COUNT: u64 = 5;

/// Names of the other columns in the CSV files.
const RESERVED: [&str; 10] =
    ["seed", "seeds", "metric", "value", "baseline", "mean", "low", "high", "covers", "censored"];

/// The columns that only `differences.csv` has.
pub(super) const TALLY_COLUMNS: [&str; 4] = ["ratio", "seeds_lower", "seeds_higher", "significant"];

/// Stands for the seed of a run in the value of an option.
const SEED: &str = "${seed}";

/// Something that is varied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Factor {
    pub name: String,
    pub levels: Vec<String>,
}

/// What is run and compared.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Design {
    pub factors: Vec<Factor>,
    /// For each configuration, its level of each factor; ascending.
    pub configurations: Vec<Vec<usize>>,
    pub seeds: Vec<u64>,
    /// Factors with the levels that others are compared to.
    pub baseline: Vec<(usize, usize)>,
    /// Whether this is the quick version.
    pub is_quick: bool,
    /// The levels of the other version, full or quick, by factor.
    pub other_levels: Vec<Vec<String>>,
}

/// An option of a configuration.
#[derive(Clone, Debug)]
pub(super) struct Setting {
    /// Its name on the command line, without `--`; or `policy.NAME` for a parameter of the policy.
    pub name: String,
    pub value: Value,
    /// The field that it comes from.
    pub field: String,
}

impl Setting {
    /// Returns the setting with a value whose placeholders are filled in.
    fn with_value(&self, mut value: Value) -> Self {
        // Options parse their own text, but a parameter that is `${NAME}` needs the level's type back.
        if parameter_name(&self.name).is_some() && value != self.value {
            value =
                value.as_str().and_then(|text| serde_json::from_str(text).ok()).unwrap_or(value);
        }
        Self { value, ..self.clone() }
    }

    pub(super) fn uses_seed(&self) -> bool {
        self.value.to_string().contains(SEED)
    }

    /// Puts a seed, or a word for it, in the place of `${seed}`. Neither may need an escape in JSON.
    pub(super) fn with_seed(&self, seed: &str) -> Self {
        let json = self.value.to_string().replace(SEED, seed);
        match serde_json::from_str(&json) {
            Ok(value) if self.uses_seed() => self.with_value(value),
            Ok(_) | Err(_) => self.clone(),
        }
    }
}

/// The levels of some factors that are wanted.
#[derive(Clone, Debug, Default)]
pub(super) struct Filter(Vec<(usize, Vec<usize>)>);

impl Filter {
    pub(super) fn holds(&self, levels: &[usize]) -> bool {
        self.0.iter().all(|(factor, wanted)| wanted.contains(&levels[*factor]))
    }
}

fn label(value: &Value) -> String {
    written(value).unwrap_or_else(|| "default".to_owned())
}

/// Returns the design, and the options of each configuration.
pub(super) fn design(
    study: &Study,
    is_quick: bool,
    known: &Known,
) -> Result<(Design, Vec<Vec<Setting>>), Mistake> {
    let quick = match (is_quick, &study.quick) {
        (false, _) => &Quick::default(),
        (true, Some(quick)) => quick,
        (true, None) => {
            return mistake(
                "quick",
                problem!(MissingOption, "{--quick} needs this field, which says what to replace"),
            );
        }
    };
    if let Some(name) = quick.vary.keys().find(|name| !study.vary.contains_key(*name)) {
        return mistake(format!("quick.vary.{name}"), "this is no factor of `vary`");
    }
    variables::check(study, known)?;
    let mut common = settings(&study.options, "options", known)?;
    let replaced = settings(&quick.options, "quick.options", known)?;
    common.retain(|it| replaced.iter().all(|other| other.name != it.name));
    common.extend(replaced.iter().cloned());
    let (mut factors, mut sets, mut other_levels) = (Vec::new(), Vec::new(), Vec::new());
    for (name, levels) in &study.vary {
        let other = if is_quick {
            Some(levels)
        } else {
            study.quick.as_ref().and_then(|it| it.vary.get(name))
        };
        let other = other.and_then(|levels| levels_of(study, name, levels, "", known).ok());
        other_levels.push(other.into_iter().flatten().map(|it| it.0).collect());
        let (field, levels) = match quick.vary.get(name) {
            Some(levels) => (format!("quick.vary.{name}"), levels),
            None => (format!("vary.{name}"), levels),
        };
        let (levels, of_levels) =
            levels_of(study, name, levels, &field, known)?.into_iter().unzip();
        factors.push(Factor { name: name.clone(), levels });
        sets.push(of_levels);
    }
    let seeds = match &quick.seeds {
        Some(own) => seeds(own, "quick.seeds")?,
        None => seeds(study.seeds.as_ref().unwrap_or(&Seeds::Count(SEED_COUNT)), "seeds")?,
    };
    let count = factors
        .iter()
        .fold(seeds.len() as u64, |count, it| count.saturating_mul(it.levels.len() as u64));
    if count > RUNS_MAX {
        return mistake(
            "vary",
            format!("these are {count} runs, and a study has at most {RUNS_MAX}"),
        );
    }
    let mut design = Design {
        factors,
        configurations: vec![Vec::new()],
        seeds,
        baseline: Vec::new(),
        is_quick,
        other_levels,
    };
    for factor in &design.factors {
        let with_each = |levels: Vec<usize>| {
            (0..factor.levels.len()).map(move |level| [&levels[..], &[level]].concat())
        };
        design.configurations = design.configurations.into_iter().flat_map(with_each).collect();
    }
    for (index, levels) in study.exclude.iter().enumerate() {
        let filter = design.filter(levels, &format!("exclude[{index}]"))?;
        design.configurations.retain(|levels| !filter.holds(levels));
    }
    if design.configurations.is_empty() {
        return mistake("exclude", "nothing is left to run");
    }
    design.baseline = design.baseline_of(study.baseline.as_ref())?;
    let options = design.configurations.iter().map(|levels| design.options(&common, &sets, levels));
    let options: Vec<Vec<Setting>> = options.collect::<Result<_, _>>()?;
    let is_unused = |it: &&Setting| options.iter().flatten().all(|used| used.field != it.field);
    if let Some(unused) = replaced.iter().find(is_unused) {
        return mistake(
            &unused.field,
            "every run has this from `vary`: replace its levels in `quick.vary`",
        );
    }
    Ok((design, options))
}

fn seeds(seeds: &Seeds, field: &str) -> Result<Vec<u64>, Mistake> {
    let all: Vec<u64> = match seeds {
        Seeds::Count(count) => (1..=(*count).min(RUNS_MAX + 1)).collect(),
        Seeds::List(all) => all.clone(),
    };
    match all.iter().collect::<BTreeSet<_>>().len() {
        count if count < all.len() => mistake(field, "a seed is named twice"),
        count if count == 0 || count as u64 > RUNS_MAX => {
            mistake(field, format!("expected 1 to {RUNS_MAX} seeds"))
        }
        _ => Ok(all),
    }
}

/// Returns the usual name of an option or of a policy's parameter, and `None` for any other name.
pub(super) fn setting_name<'a>(name: &'a str, known: &'a Known) -> Option<&'a str> {
    parameter_name(name).map(|_| name).or_else(|| known.find(name).map(|(usual, _)| usual))
}

fn settings(options: &Map, field: &str, known: &Known) -> Result<Vec<Setting>, Mistake> {
    let mut all: Vec<Setting> = Vec::new();
    for (name, value) in options {
        let field = format!("{field}.{name}");
        let Some(name) = setting_name(name, known) else {
            return mistake(field, known.unknown(name));
        };
        if all.iter().any(|it| it.name == name) {
            return mistake(field, format!("`{name}` is set twice"));
        }
        all.push(Setting { name: name.to_owned(), value: value.clone(), field });
    }
    Ok(all)
}

/// Returns the levels of a factor, each with the options that it sets.
fn levels_of(
    study: &Study,
    name: &str,
    levels: &Value,
    field: &str,
    known: &Known,
) -> Result<Vec<(String, Vec<Setting>)>, Mistake> {
    let is_variable = is_variable(study, name);
    let option = setting_name(name, known).filter(|_| !is_variable);
    let mut all = Vec::new();
    match levels {
        Value::Array(_) if option.is_none() && !is_variable => {
            return mistake(field, known.unknown(name));
        }
        _ if RESERVED.contains(&name) || TALLY_COLUMNS.contains(&name) => {
            return mistake(
                field,
                "another column of the results has this name: rename the factor",
            );
        }
        Value::Array(values) => {
            for (index, value) in values.iter().enumerate() {
                let setting = |name: &str| Setting {
                    name: name.to_owned(),
                    value: value.clone(),
                    field: format!("{field}[{index}]"),
                };
                all.push((label(value), option.map(setting).into_iter().collect()));
            }
        }
        Value::Object(named) => {
            for (level, options) in named {
                let field = format!("{field}.{level}");
                all.push(match options {
                    Value::Null => (level.clone(), Vec::new()),
                    Value::Object(options) => (level.clone(), settings(options, &field, known)?),
                    Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Array(_) => {
                        return mistake(
                            field,
                            "expected the options of this level, such as { policy: best-fit }",
                        );
                    }
                });
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {
            return mistake(field, "expected a list of values, such as [a, b], or named levels");
        }
    }
    let mut seen = BTreeSet::new();
    match all.iter().position(|(label, _)| !seen.insert(label)) {
        Some(index) => {
            mistake(format!("{field}[{index}]"), format!("`{}` is named twice", all[index].0))
        }
        None if all.is_empty() => mistake(field, "a factor needs at least one level"),
        None => Ok(all),
    }
}

impl Design {
    /// Returns the position of a factor.
    pub(super) fn factor(&self, name: &str, field: &str) -> Result<usize, Mistake> {
        let position =
            self.factors.iter().position(|it| it.name.replace('_', "-") == name.replace('_', "-"));
        position.map_or_else(
            || {
                mistake(
                    field,
                    format!(
                        "`{name}` is no factor of `vary`; {}",
                        hint(name, self.factors.iter().map(|it| &*it.name))
                    ),
                )
            },
            Ok,
        )
    }

    /// Reads factors with a level or a list of levels each.
    pub(super) fn filter(&self, wanted: &Map, field: &str) -> Result<Filter, Mistake> {
        let mut filter = Filter::default();
        for (name, values) in wanted {
            let field = format!("{field}.{name}");
            let factor = self.factor(name, &field)?;
            let (known, mut levels) = (&self.factors[factor].levels, Vec::new());
            for wanted in values
                .as_array()
                .map_or(std::slice::from_ref(values), Vec::as_slice)
                .iter()
                .map(label)
            {
                let is_wanted = |level: &String| {
                    *level == wanted
                        || level.parse::<f64>().is_ok_and(|it| wanted.parse() == Ok(it))
                };
                match known.iter().position(is_wanted) {
                    Some(level) => levels.push(level),
                    None if self
                        .other_levels
                        .get(factor)
                        .is_some_and(|it| it.iter().any(is_wanted)) => {}
                    None => {
                        return mistake(
                            field,
                            format!(
                                "`{wanted}` is no level; {}",
                                hint(&wanted, known.iter().map(String::as_str))
                            ),
                        );
                    }
                }
            }
            filter.0.push((factor, levels));
        }
        Ok(filter)
    }

    fn baseline_of(&self, named: Option<&Map>) -> Result<Vec<(usize, usize)>, Mistake> {
        let Some(named) = named else {
            let levels = |factor: usize| self.configurations.iter().map(move |it| it[factor]);
            let varied =
                || (0..self.factors.len()).filter(|&it| levels(it).min() != levels(it).max());
            let factor = varied().find(|&it| self.factors[it].name == "policy").or(varied().next());
            return Ok(factor.zip(factor.and_then(|it| levels(it).min())).into_iter().collect());
        };
        let filter = self.filter(named, "baseline")?;
        if !self.configurations.iter().any(|levels| filter.holds(levels)) {
            return mistake("baseline", "no run has these levels");
        }
        let one = |(factor, levels): (usize, Vec<usize>)| match levels[..] {
            [level] => Ok((factor, level)),
            _ => mistake(format!("baseline.{}", self.factors[factor].name), "expected one level"),
        };
        filter.0.into_iter().map(one).collect()
    }

    /// Returns the options of a configuration: the common ones, unless a level replaces them.
    fn options(
        &self,
        common: &[Setting],
        sets: &[Vec<Vec<Setting>>],
        levels: &[usize],
    ) -> Result<Vec<Setting>, Mistake> {
        let mut all: BTreeMap<&str, &Setting> = BTreeMap::new();
        for setting in sets.iter().zip(levels).flat_map(|(of_levels, &level)| &of_levels[level]) {
            if let Some(other) = all.insert(&setting.name, setting) {
                return mistake(
                    &setting.field,
                    format!("`{}` sets `{}` too", other.field, setting.name),
                );
            }
        }
        for setting in common {
            all.entry(&setting.name).or_insert(setting);
        }
        let filled = |it: &Setting| Ok(it.with_value(self.fill(&it.value, levels, &it.field)?));
        all.into_values().map(filled).collect()
    }

    /// Puts levels in the place of `${NAME}`. `${seed}` stays for [`Setting::with_seed`].
    fn fill(&self, value: &Value, levels: &[usize], field: &str) -> Result<Value, Mistake> {
        Ok(match value {
            Value::String(text) => {
                let mut parts = text.split("${");
                let mut filled = parts.next().unwrap_or_default().to_owned();
                for part in parts {
                    let Some((name, rest)) = part.split_once('}') else {
                        return mistake(field, "`${` lacks its `}`");
                    };
                    filled += match name {
                        "seed" => SEED,
                        _ => {
                            let factor = self.factor(name, field)?;
                            &self.factors[factor].levels[levels[factor]]
                        }
                    };
                    filled += rest;
                }
                Value::String(filled)
            }
            Value::Array(items) => {
                items.iter().map(|it| self.fill(it, levels, field)).collect::<Result<_, _>>()?
            }
            Value::Object(parts) => {
                let parts = parts
                    .iter()
                    .map(|(name, it)| Ok((name.clone(), self.fill(it, levels, field)?)));
                Value::Object(parts.collect::<Result<_, _>>()?)
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => value.clone(),
        })
    }

    /// Returns the configuration that one is compared to, unless that is excluded. A baseline is its own.
    pub(super) fn baseline(&self, configuration: usize) -> Option<usize> {
        let mut levels = self.configurations[configuration].clone();
        self.baseline.iter().for_each(|&(factor, level)| levels[factor] = level);
        self.configurations.binary_search(&levels).ok()
    }

    pub(super) fn level(&self, configuration: usize, factor: usize) -> &str {
        &self.factors[factor].levels[self.configurations[configuration][factor]]
    }

    /// Names a level for people: with its factor, unless it speaks for itself.
    pub(super) fn spoken(&self, factor: usize, level: usize) -> String {
        let Factor { name, levels, .. } = &self.factors[factor];
        if is_bare(&levels[level]) {
            format!("{name} {}", levels[level])
        } else {
            levels[level].clone()
        }
    }

    /// Names the baseline for people.
    pub(super) fn baseline_name(&self) -> String {
        self.baseline
            .iter()
            .map(|&(factor, level)| self.spoken(factor, level))
            .collect::<Vec<_>>()
            .join(", ")
    }

    /// Names some configurations in messages: by the levels of one factor if these select them, or else one by one.
    pub(super) fn describe(&self, configurations: &BTreeSet<usize>) -> String {
        let level =
            |configuration: usize, factor: usize| self.configurations[configuration][factor];
        for factor in 0..self.factors.len() {
            let levels: BTreeSet<usize> =
                configurations.iter().map(|&own| level(own, factor)).collect();
            let selected =
                (0..self.configurations.len()).filter(|&any| levels.contains(&level(any, factor)));
            if selected.count() == configurations.len() {
                return listed(
                    levels.into_iter().map(|level| self.spoken(factor, level)).collect(),
                );
            }
        }
        listed(configurations.iter().map(|&configuration| self.name(configuration)).collect())
    }

    /// Names a configuration in messages.
    pub(super) fn name(&self, configuration: usize) -> String {
        let levels = self
            .factors
            .iter()
            .enumerate()
            .map(|(factor, it)| format!("{}={}", it.name, self.level(configuration, factor)));
        levels.collect::<Vec<_>>().join(" ")
    }
}

/// Joins the first few names, and counts the others.
pub(super) fn listed(mut names: Vec<String>) -> String {
    const NAMED_MAX: usize = 4;
    if names.len() > NAMED_MAX {
        let others = names.split_off(NAMED_MAX - 1);
        names.push(format!("{} more", others.len()));
    }
    match names.split_last() {
        Some((last, first @ [_, ..])) => format!("{} and {last}", first.join(", ")),
        _ => names.concat(),
    }
}

/// Whether a level says nothing without its factor.
pub(super) fn is_bare(level: &str) -> bool {
    number(level).is_some() || ["true", "false", "default", "none", "on", "off"].contains(&level)
}

/// Returns a level as a number, a duration in seconds.
pub(super) fn number(level: &str) -> Option<f64> {
    let seconds =
        || level.parse::<fauxmaster::run::values::TimeArg>().ok().map(|time| time.0.as_secs_f64());
    level.trim_end_matches('x').parse::<f64>().ok().filter(|it| it.is_finite()).or_else(seconds)
}
