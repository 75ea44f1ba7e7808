//! A kube-scheduler binary: its options in a policy's name, its version, and its configuration.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use scheduler::kube::Release;
use serde_json::{Value, json};

use super::process::Process;
use crate::kube::config::{self, API_VERSION, DEFAULT_SCHEDULER, KIND};
use crate::run::values::TimeArg;

/// Time without progress after which the scheduler counts as hung: three times its longest default back-off.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Options, each with the word in `--help` that says that the binary has it.
const FLAGS: [(&str, &str); 3] = [
    // An asynchronous preemptor can get stuck when the API server is fast (Kubernetes issue 141694).
    ("SchedulerAsyncPreemption=", "--feature-gates=SchedulerAsyncPreemption=false"),
    // Retries in real time would come at arbitrary virtual times.
    ("--pod-max-in-unschedulable-pods-duration", "--pod-max-in-unschedulable-pods-duration=10000h"),
    // These histograms are half of each reading of the metrics.
    (
        "--disabled-metrics",
        "--disabled-metrics=scheduler_plugin_execution_duration_seconds,scheduler_framework_extension_point_duration_seconds,\
     scheduler_queueing_hint_execution_duration_seconds,rest_client_request_duration_seconds,rest_client_request_size_bytes,\
     rest_client_response_size_bytes,rest_client_rate_limiter_duration_seconds,kubernetes_feature_enabled",
    ),
];

#[derive(Debug)]
pub(super) struct Program {
    path: PathBuf,
    config: Value,
    flags: Vec<&'static str>,
    pub version: String,
    /// Whether it is v1.33 or later.
    pub skips_back_off: bool,
    pub scheduler_name: String,
    pub timeout: Duration,
    pub record_to: Option<PathBuf>,
}

impl Program {
    /// Reads `PATH[,config=FILE][,record=FILE][,timeout=TIME]`, and asks the binary what it is.
    pub(super) fn open(text: &str) -> anyhow::Result<Self> {
        let mut parts = text.split(',');
        let path = locate(parts.next().unwrap_or_default())?;
        let mut options = BTreeMap::new();
        for part in parts {
            let Some((key @ ("config" | "record" | "timeout"), value)) =
                part.split_once('=').filter(|it| !it.1.is_empty())
            else {
                bail!("{part:?} is not config=FILE, record=FILE or timeout=TIME");
            };
            ensure!(options.insert(key, value).is_none(), "{key} is given twice");
        }
        let timeout =
            options.get("timeout").map(|it| it.parse::<TimeArg>().map_err(anyhow::Error::msg));
        let timeout = timeout.transpose().context("timeout")?.map_or(TIMEOUT, |it| it.0);
        ensure!(!timeout.is_zero(), "timeout has to be above 0");
        let config = match options.get("config") {
            Some(file) => Value::Object(config::load_unchecked(Path::new(file))?),
            None => json!({ "apiVersion": API_VERSION, "kind": KIND }),
        };
        ensure!(config["kind"] == KIND, "config: kind {} is not {KIND}", config["kind"]);
        let profiles = config["profiles"].as_array().into_iter().flatten();
        let names = profiles.map(|it| it["schedulerName"].as_str().unwrap_or(DEFAULT_SCHEDULER));
        let scheduler_name =
            names.min_by_key(|&it| it != DEFAULT_SCHEDULER).unwrap_or(DEFAULT_SCHEDULER).to_owned();

        let said = ask(&path, "--version", timeout)?;
        let version = said.lines().find_map(|line| line.strip_prefix("Kubernetes "));
        let version = version
            .context("not a kube-scheduler: --version does not print `Kubernetes VERSION`")?
            .to_owned();
        let (release, oldest) = (Release::parse(&version), *Release::MODELLED.start());
        ensure!(
            release.is_none_or(|it| it.minor() >= oldest),
            "{version} is too old: a packing needs 1.{oldest} or later, and a replay 1.33"
        );
        let help = ask(&path, "--help", timeout)?;
        Ok(Self {
            // A plain `go build` calls itself v0.0.0.
            skips_back_off: release
                .map_or(help.contains("SchedulerPopFromBackoffQ"), Release::pops_from_back_off),
            flags: FLAGS.iter().filter(|it| help.contains(it.0)).map(|it| it.1).collect(),
            record_to: options.get("record").map(PathBuf::from),
            path,
            config,
            version,
            scheduler_name,
            timeout,
        })
    }

    pub(super) fn fingerprint(&self) -> anyhow::Result<String> {
        let hash = crate::measure::program_hash(&self.path)
            .with_context(|| format!("cannot read `{}`", self.path.display()))?;
        Ok(format!("{hash} {} {}", self.version, self.config))
    }

    /// Writes the configuration beside a kubeconfig, and returns the command that uses both.
    pub(super) fn command(&self, kubeconfig: &Path) -> anyhow::Result<Command> {
        let mut config = self.config.clone();
        let (json, kubeconfig_text) = ("application/json", kubeconfig.to_string_lossy());
        config["clientConnection"] = json!({ "kubeconfig": kubeconfig_text, "qps": -1, "contentType": json, "acceptContentTypes": json });
        config["leaderElection"] = json!({ "leaderElect": false });
        config["enableProfiling"] = false.into();
        if config["parallelism"].is_null() {
            // Several workers sample nodes by a race, and take more CPU time.
            config["parallelism"] = 1.into();
        }
        let file = kubeconfig.with_file_name("config.json");
        std::fs::write(&file, config.to_string())?;
        let mut command = Command::new(&self.path);
        command.arg("--config").arg(file).args(&self.flags);
        Ok(command)
    }
}

/// Finds a file, or else a program in `PATH`.
fn locate(name: &str) -> anyhow::Result<PathBuf> {
    let folders = std::env::var_os("PATH").filter(|_| !name.contains('/')).unwrap_or_default();
    let places = [PathBuf::from(".")].into_iter().chain(std::env::split_paths(&folders));
    places
        .map(|folder| folder.join(name))
        .find(|it| it.is_file())
        .with_context(|| format!("there is no program `{name}`"))
}

/// Returns what the binary prints for an option.
fn ask(path: &Path, option: &str, timeout: Duration) -> anyhow::Result<String> {
    let (mut process, began) = (Process::new()?, Instant::now());
    process.spawn(Command::new(path).arg(option))?;
    loop {
        if let Some(status) = process.ended() {
            ensure!(status.success(), "it failed at {option} ({status}); {}", process.last_words());
            return Ok(process.output());
        }
        ensure!(began.elapsed() < timeout, "it hangs: no answer to {option} within {timeout:?}");
        std::thread::sleep(Duration::from_millis(5));
    }
}
