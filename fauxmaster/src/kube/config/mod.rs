//! Reads `KubeSchedulerConfiguration` files: profiles of kube-scheduler become policies.
//!
//! In: a file of `kubescheduler.config.k8s.io/v1`, in YAML or JSON, or an object that contains one
//! (`wrapped`). Out: its profiles, each of which is the default profile of v1.36 with the file's
//! changes.
//!
//! All fields of v1 are accepted, so that the output of kube-scheduler's `--write-config-to` can be
//! read. Fields about connections, leader election, profiling and parallelism have no effect,
//! because they do not influence where pods go. Extenders are not modelled; these, and anything
//! that kube-scheduler would refuse, are errors that name the field.
//!
//! Source: Kubernetes' reference of the API group `kubescheduler.config.k8s.io/v1`.

mod args;
mod fault;
mod plugins;
mod schema;
#[cfg(test)]
mod tests;
mod wrapped;

use std::fs;
use std::path::Path;

use fault::{Fault, Read, check_distinct, each, in_range};
use scheduler::Policy;
use scheduler::kube::fit::{self, ResourceWeight};
use scheduler::kube::profile::Backoff;
use scheduler::kube::{Profile, Release};
use serde_saphyr::UserMessageFormatter;
use traces::input::{input_path, note_input};
use warnings::{Code, problem};

use crate::policy_files;

pub(super) const API_VERSION: &str = "kubescheduler.config.k8s.io/v1";
pub(super) const KIND: &str = "KubeSchedulerConfiguration";
/// The scheduler of pods that do not name one.
pub(super) const DEFAULT_SCHEDULER: &str = "default-scheduler";

/// Maximum size of a configuration file. Configurations are small, so a larger file is something
/// else.
const BYTES_MAX: u64 = 1 << 20;

/// A configuration that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("cannot read {file}")]
    Unreadable {
        /// The file.
        file: String,
        /// The cause.
        source: std::io::Error,
    },
    /// The file is not a valid configuration.
    #[error("{file}: {problem}")]
    Wrong {
        /// The file.
        file: String,
        /// The field, and what is wrong with it.
        problem: String,
    },
}

/// A profile and the name of its scheduler.
#[derive(Clone, Debug, PartialEq)]
pub struct NamedProfile {
    /// `schedulerName`.
    pub scheduler_name: String,
    /// The profile.
    pub profile: Profile,
}

/// Returns the policy called `name`: one of [`scheduler::policies`], or `kube:PATH` or
/// `kube:PATH#SCHEDULER` for a profile of a configuration file. Without a scheduler's name, this is
/// the file's only profile, or the one of `default-scheduler`. `kube-1.34:PATH` names a version.
///
/// # Errors
/// If there is no such policy, or the file is wrong; the message names the field.
pub fn policy_by_name(name: &str) -> anyhow::Result<Policy> {
    if policy_files::is_named(name) {
        return policy_files::policy(name, false);
    }
    anyhow::ensure!(
        !super::real::is_named(name),
        "{name}: the real kube-scheduler runs only in single packings and replays, and in studies of these"
    );
    anyhow::ensure!(
        !name.ends_with(replay::Options::OPTIMISED) || place_of(name).is_some(),
        "{name}: the optimizer improves the passes of replays; for a packing, use the program `optimizer`"
    );
    let Some((path, scheduler_name)) = place_of(name) else {
        let policy =
            Policy::by_name(name).or_else(|unknown| bin_packing_policy(name).ok_or(unknown));
        anyhow::ensure!(
            policy.is_ok() || scheduler::queue::DISCIPLINES.iter().all(|it| it.name != name),
            problem!(
                BadValue,
                "{name} is a queue discipline, and no placement policy: write {--queue=<name>}",
                name
            )
        );
        anyhow::ensure!(
            policy.is_ok() || !name.contains(','),
            "{name}: one run takes one policy; a study (`experiments run`) compares several"
        );
        return Ok(policy.map_err(|unknown| crate::problems::coded(Code::BadValue, unknown))?);
    };
    let prefix = name.split(':').next().unwrap_or_default();
    let release = prefix.strip_prefix("kube-").map_or(Some(Release::default()), Release::parse);
    let Some(release) = release.filter(|it| it.is_modelled()) else {
        anyhow::bail!(
            "{name}: a configuration file goes with kube-1.{} to kube-{}",
            Release::MODELLED.start(),
            Release::default()
        );
    };
    let file = input_path(path);
    note_input(&file);
    let profiles = load(&file)?;
    let names = || {
        let names = profiles.iter().map(|profile| profile.scheduler_name.as_str());
        names.collect::<Vec<_>>().join(", ")
    };
    let wanted = match (&*profiles, scheduler_name) {
        ([only], None) => only.scheduler_name.as_str(),
        (_, None) => DEFAULT_SCHEDULER,
        (_, Some(name)) => name,
    };
    match profiles.iter().find(|profile| profile.scheduler_name == wanted) {
        Some(found) => {
            Ok(Policy::kubernetes(name.to_owned(), found.profile.clone()).of_release(release))
        }
        None => anyhow::bail!(
            "{path}: no profile for scheduler {wanted:?}; use {prefix}:{path}#NAME with one of {}",
            names()
        ),
    }
}

/// Returns the policy `kube-VERSION-most-allocated`: the configuration for bin packing, in which GPUs count too.
///
/// Source: "Resource Bin Packing" in Kubernetes' documentation, which gives extended resources the weight 3.
fn bin_packing_policy(name: &str) -> Option<Policy> {
    let version = name.strip_prefix("kube-")?.strip_suffix("-most-allocated")?;
    let release = Release::parse(version).filter(|release| release.is_modelled())?;
    let mut profile = Profile { strategy: fit::Strategy::MostAllocated, ..Profile::v1_36() };
    profile.fit_resources.push(ResourceWeight { name: "nvidia.com/gpu".to_owned(), weight: 3 });
    Some(Policy::kubernetes(name.to_owned(), profile).of_release(release))
}

/// Returns the file and the name of the scheduler in a policy's name; `None` if it names no file.
fn place_of(policy: &str) -> Option<(&str, Option<&str>)> {
    let (_, place) = policy
        .split_once(':')
        .filter(|(prefix, _)| *prefix == "kube" || prefix.starts_with("kube-1."))?;
    // A file whose name contains a `#` takes precedence over a scheduler's name after it.
    Some(match place.rsplit_once('#') {
        Some((path, scheduler_name)) if !input_path(place).exists() => (path, Some(scheduler_name)),
        _ => (place, None),
    })
}

/// Returns the text of the file that a policy's name names, if it names one.
///
/// # Errors
/// If the file cannot be read.
pub fn text_of(policy: &str) -> std::io::Result<Option<String>> {
    let file = place_of(policy).map(|(path, _)| crate::reading::read_input(path)).transpose()?;
    Ok(file.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
}

/// Reads a configuration file.
///
/// # Errors
/// If the file cannot be read, or is not a valid configuration.
pub fn load(path: &Path) -> Result<Vec<NamedProfile>, ConfigError> {
    parse(&path.display().to_string(), &bytes_of(path)?)
}

/// Reads a configuration file as it is, for a scheduler that may have plugins of its own.
#[cfg(feature = "kube-binary")]
pub(super) fn load_unchecked(
    path: &Path,
) -> Result<serde_json::Map<String, serde_json::Value>, ConfigError> {
    unwrapped(&path.display().to_string(), &bytes_of(path)?, from_yaml)
}

fn bytes_of(path: &Path) -> Result<Vec<u8>, ConfigError> {
    let file = path.display().to_string();
    let unreadable = |source| ConfigError::Unreadable { file: file.clone(), source };
    let length = fs::metadata(path).map_err(unreadable)?.len();
    if length > BYTES_MAX {
        let problem =
            format!("{length} bytes are too many for a configuration: the limit is {BYTES_MAX}");
        return Err(ConfigError::Wrong { file, problem });
    }
    user_files::read(path).map_err(unreadable)
}

/// Parses a configuration. `file` is its name in error messages.
///
/// # Errors
/// If the text is not a valid configuration.
pub fn parse(file: &str, bytes: &[u8]) -> Result<Vec<NamedProfile>, ConfigError> {
    unwrapped(file, bytes, |text| read(from_yaml(text)?).map_err(|fault| fault.to_string()))
}

/// Parses the configuration in a file, or in the object that contains it.
fn unwrapped<T>(
    file: &str,
    bytes: &[u8],
    parse_text: fn(&str) -> Result<T, String>,
) -> Result<T, ConfigError> {
    let wrong = |problem| ConfigError::Wrong { file: file.to_owned(), problem };
    let text = std::str::from_utf8(bytes).map_err(|_| wrong("not UTF-8".to_owned()))?;
    match wrapped::find(first_document(text)).map_err(wrong)? {
        None => parse_text(first_document(text)).map_err(wrong),
        Some((place, text)) => {
            parse_text(first_document(&text)).map_err(|said| wrong(format!("{place}: {said}")))
        }
    }
}

/// Returns the text up to the end of the first document that is not empty. Kube-scheduler ignores
/// further documents.
fn first_document(text: &str) -> &str {
    let (mut at, mut has_begun) = (0, false);
    for line in text.split_inclusive('\n') {
        let is_break = line.strip_prefix("---").is_some_and(|rest| {
            rest.is_empty() || rest.starts_with(|c: char| c.is_ascii_whitespace())
        });
        if is_break && has_begun {
            return &text[..at];
        }
        let content = if is_break { &line[3..] } else { line }.trim();
        has_begun |= !content.is_empty() && !content.starts_with(['#', '%']);
        at += line.len();
    }
    text
}

fn from_yaml<T: serde::de::DeserializeOwned>(text: &str) -> Result<T, String> {
    let options = serde_saphyr::options! { with_snippet: false, coerce_quoted_scalars: true };
    serde_saphyr::from_str_with_options(text, options).map_err(|error| {
        let said = error.without_snippet().render_with_formatter(&UserMessageFormatter);
        said.chars().map(|c| if c.is_control() { ' ' } else { c }).collect::<String>()
    })
}

fn read(configuration: schema::Configuration) -> Read<Vec<NamedProfile>> {
    let version = &configuration.api_version;
    if version != API_VERSION {
        return Err(Fault::new("apiVersion", format!("{version:?} is not {API_VERSION}")));
    }
    if configuration.kind != KIND {
        return Err(Fault::new("kind", format!("{:?} is not {KIND}", configuration.kind)));
    }
    if configuration.extenders.is_some_and(|extenders| !extenders.is_empty()) {
        return Err(Fault::new("extenders", "extenders are not modelled"));
    }
    if let Some(parallelism) = configuration.parallelism {
        in_range("parallelism", parallelism, 1..=i64::from(i32::MAX))?;
    }
    let percentage = percentage(configuration.percentage_of_nodes_to_score)?;
    let initial = configuration.pod_initial_backoff_seconds.unwrap_or(1);
    let initial = in_range("podInitialBackoffSeconds", initial, 1..=SECONDS_MAX)?;
    let max = configuration.pod_max_backoff_seconds.unwrap_or(10);
    let max = in_range("podMaxBackoffSeconds", max, initial..=SECONDS_MAX)?;
    let base = Profile {
        percentage_of_nodes_to_score: percentage.unwrap_or(0),
        backoff: Backoff {
            initial_ms: 1000 * initial.unsigned_abs(),
            max_ms: 1000 * max.unsigned_abs(),
        },
        ..Profile::v1_36()
    };
    let mut given = configuration.profiles.unwrap_or_default();
    if given.is_empty() {
        given.push(schema::Profile::default());
    }
    let profiles = each("profiles", Some(given), |profile| read_profile(profile, base.clone()))?;
    check_distinct("profiles", profiles.iter().map(|profile| &profile.scheduler_name))?;
    Ok(profiles)
}

/// Maximum back-off of a pod in seconds: one day.
const SECONDS_MAX: i64 = 86_400;

fn percentage(given: Option<i64>) -> Read<Option<usize>> {
    let Some(given) = given else { return Ok(None) };
    let percentage = in_range("percentageOfNodesToScore", given, 0..=100)?;
    Ok(Some(usize::try_from(percentage).expect("the range was checked")))
}

fn read_profile(given: schema::Profile, mut profile: Profile) -> Read<NamedProfile> {
    let scheduler_name = given.scheduler_name.unwrap_or_else(|| DEFAULT_SCHEDULER.to_owned());
    if scheduler_name.is_empty() {
        return Err(Fault::new("schedulerName", "must not be empty"));
    }
    if let Some(percentage) = percentage(given.percentage_of_nodes_to_score)? {
        profile.percentage_of_nodes_to_score = percentage;
    }
    // Arguments come first, because disabling a plugin afterwards cancels them.
    let configs = given.plugin_config.unwrap_or_default();
    check_distinct("pluginConfig", configs.iter().map(|config| &config.name))?;
    each("pluginConfig", Some(configs), |schema::PluginConfig { name, args }| {
        args::apply(&name, args, &mut profile)
    })?;
    if let Some(plugins) = given.plugins {
        plugins::apply(plugins, &mut profile).map_err(|fault| fault.within("plugins"))?;
    }
    Ok(NamedProfile { scheduler_name, profile })
}

/// Whether a name is an alias of a Kubernetes policy. Stored checkpoints, exports and cells have such names, so they work, but
/// no list shows them.
#[must_use]
pub fn is_alias(name: &str) -> bool {
    ["kube-default", "kube-default-all-nodes", "kube-most-allocated"].contains(&name)
}
