//! The plan of one or several studies: all their runs, checked and named. It is stored as `plan.json`, from
//! which any later build can gather and verify them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context, ensure};
use fauxmaster::focus::metrics_for;
use fauxmaster::metrics::distinct;
use fauxmaster::problems::problem_of;
use fauxmaster::run::Edition;
use fauxmaster::skewed_interval::Sampling;
use serde::{Deserialize, Serialize};
use warnings::problem;

use super::benchmark::Benchmark;
use super::code::{Code, check_parameters, parameter_name, parameters_of};
use super::confounders::{self, Confounder};
use super::design::{Design, Setting, design};
use super::file::{Compare, Mistake, Notes, Source, Study, mistake};
use super::inputs::{FRAMES, Input};
use super::lab::{Kind, Lab, Refusal, Request, Variation};
use super::options::Known;
use super::runner::{Job, Origin};
use super::{figure, labels, stored, table, view};
use crate::manifest::OwnPolicies;
use crate::output::sha256;

pub(super) const PLAN: &str = "plan.json";

/// Version of the keys of a plan.
pub(super) const PLAN_VERSION: u32 = 2;

/// Version of the keys of a manifest, a bundle and a submission.
pub(super) const VERSION: u32 = 1;

/// Studies that share a folder and a page.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Plan {
    pub schema_version: u32,
    /// Heading and introduction of the page, if there are several studies.
    pub heading: Option<(String, String)>,
    /// What makes a scorecard of the studies, if they are a benchmark.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub benchmark: Option<Benchmark>,
    /// Hash of the program that named the runs, and the commit that it was built from.
    pub program: String,
    pub commit: String,
    pub own_policies: Option<OwnPolicies>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<Code>,
    /// The files that the options name, and whether the folder stores these and the files that the code reads.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub inputs: Vec<Input>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stores_inputs: bool,
    pub studies: Vec<Planned>,
    /// SHA-256 of the file that the plan was read from. An upgraded plan has other bytes.
    #[serde(skip)]
    pub file_sha256: Option<String>,
}

/// A study with its runs.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Planned {
    /// Beginning of the names of its files: nothing, or a folder with a slash.
    pub prefix: String,
    /// The file as the user wrote it.
    pub text: String,
    pub study: Study,
    pub design: Design,
    /// One for each configuration. If options use `${seed}`, these are the requests of the first seed.
    pub requests: Vec<Request>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seeded: Option<Seeded>,
    /// The settings that differ between the configurations, although the study does not vary them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub confounders: Vec<Confounder>,
    /// The metrics that suit its traces, and what their readers have said.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub suited: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// The names of the user's functions that compute metrics.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub metric_functions: Vec<String>,
    /// Whether the folder's first runs were those of a study of version 2 in release 0.6.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_of_version_2: bool,
}

/// The requests of a study whose options use `${seed}`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Seeded {
    /// For each seed, the request of each configuration.
    requests: BTreeMap<u64, Vec<Request>>,
    /// The arguments of each configuration as captions show them, with a word in the place of the seed.
    arguments: Vec<Vec<String>>,
    /// What `${seed}` varies in each configuration.
    varies: Vec<Variation>,
}

/// The options that choose the jobs of a run.
const OF_WORKLOAD: [&str; 2] = ["trace", "manifests"];

/// A run.
#[derive(Clone, Debug)]
pub(super) struct Unit<'p> {
    pub id: String,
    pub study: &'p Planned,
    pub configuration: usize,
    pub seed: u64,
}

impl Unit<'_> {
    pub(super) fn request(&self) -> &Request {
        self.study.request(self.configuration, self.seed)
    }

    /// Names the run in messages.
    pub(super) fn name(&self) -> String {
        let name = format!(
            "{} {} seed={}",
            self.study.prefix,
            self.study.design.name(self.configuration),
            self.seed
        );
        name.split_whitespace().collect::<Vec<_>>().join(" ")
    }
}

impl Plan {
    /// Returns each run once, although studies or configurations may share it; seed by seed, so that what is
    /// wrong with a configuration shows early.
    pub(super) fn units(&self) -> Vec<Unit<'_>> {
        let mut all = Vec::new();
        for study in &self.studies {
            for (turn, &seed) in study.design.seeds.iter().enumerate() {
                let unit = |configuration| {
                    (turn, Unit { id: study.id(configuration, seed), study, configuration, seed })
                };
                all.extend((0..study.requests.len()).map(unit));
            }
        }
        all.sort_by_key(|(turn, _)| *turn);
        let mut seen = BTreeSet::new();
        all.into_iter().map(|(_, unit)| unit).filter(|unit| seen.insert(unit.id.clone())).collect()
    }

    /// Returns the same for the runner.
    pub(super) fn jobs(&self) -> Vec<Job> {
        let job = |unit: Unit<'_>| Job {
            name: unit.name(),
            request: unit.request().clone(),
            seed: unit.seed,
            id: unit.id,
        };
        self.units().into_iter().map(job).collect()
    }

    pub(super) fn origin(&self) -> Origin {
        let (program, own_policies) = (self.program.clone(), self.own_policies.clone());
        Origin { plan: self.sha256(), program, own_policies, code: self.code.clone() }
    }

    pub(super) fn bytes(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("keys are strings, and no value refuses")
    }

    /// Returns the hash of the plan's file.
    pub(super) fn sha256(&self) -> String {
        self.file_sha256.clone().unwrap_or_else(|| sha256(&self.bytes()))
    }

    pub(super) fn read(folder: &Path) -> anyhow::Result<Self> {
        let path = folder.join(PLAN);
        let (bytes, version) = read_versioned(&path, &[stored::PLAN_VERSION, PLAN_VERSION])?;
        let plan = match version {
            PLAN_VERSION => serde_json::from_slice(&bytes),
            _ => serde_json::from_slice(&bytes).and_then(|mut json| {
                stored::upgrade_plan(&mut json);
                serde_json::from_value(json)
            }),
        };
        let plan =
            Self { file_sha256: Some(sha256(&bytes)), ..plan.with_context(|| damaged(&path))? };
        let is_whole = |it: &Planned| {
            let Design { factors, configurations, baseline, seeds, .. } = &it.design;
            let is_level = |factor: usize, level: usize| {
                factors.get(factor).is_some_and(|it| level < it.levels.len())
            };
            let has_levels = |levels: &Vec<usize>| {
                levels.len() == factors.len()
                    && levels.iter().enumerate().all(|(at, &it)| is_level(at, it))
            };
            super::report::is_inside(&format!("{}x", it.prefix))
                && !seeds.is_empty()
                && it.requests.len() == configurations.len()
                && it.seeded.as_ref().is_none_or(|seeded| seeded.is_whole(&it.design))
                && configurations.iter().all(has_levels)
                && baseline.iter().all(|&(factor, level)| is_level(factor, level))
                && it.check().is_ok()
        };
        ensure!(
            !plan.studies.is_empty()
                && plan.studies.iter().all(is_whole)
                && plan.inputs.iter().all(Input::is_sound)
                && plan
                    .code
                    .iter()
                    .flat_map(|code| code.files.keys())
                    .all(|name| super::report::is_inside(name))
                && plan.benchmark.as_ref().is_none_or(|it| it.has_studies(plan.studies.len())),
            damaged(&path)
        );
        Ok(plan)
    }
}

/// Returns the policies that a study names; none if its design has a mistake, which planning then reports.
pub(super) fn policy_names(study: &Study, is_quick: bool) -> Vec<String> {
    let Ok((_, options)) = design(study, is_quick, &Known::of(study.run)) else {
        return Vec::new();
    };
    let settings = options.iter().flatten().filter(|setting| setting.name == "policy");
    distinct(settings.filter_map(|setting| setting.value.as_str().map(str::to_owned)))
}

fn damaged(path: &Path) -> String {
    format!("`{}` is damaged", path.display())
}

/// Returns the bytes of a JSON file and its schema version, which has to be a known one.
fn read_versioned(path: &Path, known: &[u32]) -> anyhow::Result<(Vec<u8>, u32)> {
    #[derive(Deserialize)]
    struct Head {
        schema_version: u32,
    }
    let shown = path.display();
    let bytes = std::fs::read(path).with_context(|| format!("cannot read `{shown}`"))?;
    let Head { schema_version } = serde_json::from_slice(&bytes).with_context(|| damaged(path))?;
    ensure!(
        known.contains(&schema_version),
        "`{shown}` has schema version {schema_version}, which this program does not read"
    );
    Ok((bytes, schema_version))
}

/// Reads a file of [`VERSION`].
pub(super) fn read_json<T: serde::de::DeserializeOwned>(path: &Path) -> anyhow::Result<T> {
    let (bytes, _) = read_versioned(path, &[VERSION])?;
    serde_json::from_slice(&bytes).with_context(|| damaged(path))
}

impl Planned {
    /// Checks a study with all its options, figures and tables.
    pub(super) fn new(
        prefix: String,
        source: &Source,
        is_quick: bool,
        lab: &Lab<'_>,
    ) -> anyhow::Result<Self> {
        let (study, known) = (source.study.clone(), Known::of(source.study.run));
        let plan = || {
            stored::check_version(source)?;
            let (design, options) = design(&study, is_quick, &known)?;
            let (requests, suited, notes) = Default::default();
            let mut planned = Self {
                prefix,
                text: source.text.clone(),
                is_of_version_2: source.is_of_version_2,
                study,
                design,
                requests,
                seeded: None,
                confounders: Vec::new(),
                suited,
                notes,
                metric_functions: lab
                    .host
                    .code()
                    .map(|code| code.metrics.clone())
                    .unwrap_or_default(),
            };
            planned.check_metric_functions()?;
            planned.check()?;
            planned.requests = planned.requests_with(
                &options,
                planned.design.seeds[0],
                source.edition,
                &known,
                lab,
            )?;
            check_parameters(lab.host.code(), &options, &planned.requests)?;
            planned.seeded = planned.seeded(&options, &known, lab)?;
            planned.confounders = confounders::among(&planned.requests, lab);
            let inputs = lab.inputs_of(&planned.all_requests());
            let of_series = lab.tell_series_notes(&planned.all_requests());
            planned.notes =
                distinct(inputs.iter().flat_map(|input| lab.notes(input)).chain(of_series));
            planned.suited =
                distinct(inputs.iter().flat_map(|it| metrics_for(it, planned.study.resample)));
            Ok(planned)
        };
        lab.reading(plan).map_err(|mistake| source.error(mistake))
    }

    /// Says what the seeds of a configuration draw, with those of its baseline in a comparison.
    pub(super) fn covers(&self, configuration: usize, compare: Option<Compare>) -> Variation {
        let of = |configuration: usize| {
            let of_options = self.seeded.as_ref().map(|seeded| seeded.varies[configuration]);
            self.requests[configuration].covers().max(of_options.unwrap_or(Variation::Ties))
        };
        let baseline = compare.and(self.design.baseline(configuration));
        baseline.map_or(of(configuration), |baseline| of(configuration).max(of(baseline)))
    }

    /// Says whether the seeds of a configuration are bootstrap resamples of one trace.
    pub(super) fn sampling(&self, configuration: usize) -> Sampling {
        let is_bootstrap = self.covers(configuration, None) == Variation::Resamples;
        if is_bootstrap { Sampling::Bootstrap } else { Sampling::Independent }
    }

    /// Returns the release whose defaults the study has.
    pub(super) fn edition(&self) -> Edition {
        self.requests.first().map(|request| request.edition).unwrap_or_default()
    }

    pub(super) fn request(&self, configuration: usize, seed: u64) -> &Request {
        &self.seeded.as_ref().map_or(&self.requests, |seeded| &seeded.requests[&seed])
            [configuration]
    }

    /// Returns the name of a run.
    pub(super) fn id(&self, configuration: usize, seed: u64) -> String {
        self.request(configuration, seed).id(seed)
    }

    /// Returns the requests of all configurations and seeds.
    pub(super) fn all_requests(&self) -> Vec<&Request> {
        match &self.seeded {
            Some(seeded) => seeded.requests.values().flatten().collect(),
            None => self.requests.iter().collect(),
        }
    }

    /// Returns the arguments of a configuration as captions show them.
    pub(super) fn shown_arguments(&self, configuration: usize) -> &[String] {
        match &self.seeded {
            Some(seeded) => &seeded.arguments[configuration],
            None => &self.requests[configuration].arguments,
        }
    }

    /// Returns the command lines of all configurations with one seed, or with a word in its place.
    fn command_lines(
        options: &[Vec<Setting>],
        seed: &str,
        known: &Known,
    ) -> Result<Vec<Vec<String>>, Mistake> {
        let written = |settings: &Vec<Setting>| {
            let options = settings.iter().filter(|setting| parameter_name(&setting.name).is_none());
            let each = options.map(|option| {
                known.arguments(&option.name, &option.with_seed(seed).value, &option.field)
            });
            Ok(each.collect::<Result<Vec<_>, Mistake>>()?.concat())
        };
        options.iter().map(written).collect()
    }

    /// Checks and names all configurations with one seed.
    fn requests_with(
        &self,
        options: &[Vec<Setting>],
        seed: u64,
        edition: Edition,
        known: &Known,
        lab: &Lab<'_>,
    ) -> Result<Vec<Request>, Mistake> {
        let Study { run, resample, .. } = self.study;
        let mut command_lines = Self::command_lines(options, &seed.to_string(), known)?;
        let kind = Kind { run, resample, edition };
        lab.share_machines(kind, &mut command_lines);

        let mut requests = Vec::new();
        for (configuration, (settings, mut arguments)) in
            options.iter().zip(command_lines).enumerate()
        {
            if edition == Edition::V0_6 {
                stored::complete_arguments(kind, self.is_of_version_2, &mut arguments, lab);
            }
            let with_seed: Vec<Setting> =
                settings.iter().map(|setting| setting.with_seed(&seed.to_string())).collect();
            let request = lab
                .request(kind, arguments, parameters_of(&with_seed))
                .map_err(|refusal| {
                    let mut name = self.design.name(configuration);
                    if settings.iter().any(Setting::uses_seed) {
                        name = format!("{name} seed={seed}").trim_start().to_owned();
                    }
                    let mut mistake = blame(refusal, settings, &name);
                    let is_of_function = |setting: &Setting| {
                        setting.field == mistake.field && setting.uses_seed() && setting.value.to_string().contains(FRAMES)
                    };
                    if settings.iter().any(is_of_function) && seed != self.design.seeds[0] {
                        mistake.problem = problem!(
                            "{problem}; a Python function makes the table of each seed, so only the study's script can add seeds",
                            problem = mistake.problem
                        );
                    }
                    mistake
                })?;
            requests.push(request);
        }
        if edition == Edition::Current {
            super::sizing::share(&mut requests, lab);
        }
        Ok(requests)
    }

    /// Checks and names the configurations with each seed, if an option uses `${seed}`.
    fn seeded(
        &self,
        options: &[Vec<Setting>],
        known: &Known,
        lab: &Lab<'_>,
    ) -> Result<Option<Seeded>, Mistake> {
        if !options.iter().flatten().any(Setting::uses_seed) {
            return Ok(None);
        }
        let varies = |settings: &Vec<Setting>| {
            let of_setting = |setting: &Setting| match setting.uses_seed() {
                true if OF_WORKLOAD.contains(&setting.name.as_str()) => Variation::Workloads,
                true => Variation::Options,
                false => Variation::Ties,
            };
            settings.iter().map(of_setting).max().unwrap_or(Variation::Ties)
        };
        let of_seed = |&seed: &u64| {
            Ok((seed, self.requests_with(options, seed, self.edition(), known, lab)?))
        };
        let mut arguments = Self::command_lines(options, "SEED", known)?;
        for (own, request) in arguments.iter_mut().zip(&self.requests) {
            own.extend_from_slice(request.arguments.get(own.len()..).unwrap_or_default());
        }
        Ok(Some(Seeded {
            requests: self.design.seeds.iter().map(of_seed).collect::<Result<_, Mistake>>()?,
            arguments,
            varies: options.iter().map(varies).collect(),
        }))
    }

    fn check(&self) -> Result<(), Mistake> {
        view::check_metrics(self)?;
        labels::check(self)?;
        let (figures, tables) = (figure::all(self)?, table::all(self)?);
        let is_figure =
            |name: &str| figures.iter().any(|it| it.figure.name.eq_ignore_ascii_case(name));
        match tables.iter().find(|it| is_figure(&it.name)) {
            Some(table) if self.study.notes == Some(Notes::Caption) => mistake(
                "notes",
                format!("the figure and the table `{}` would share a caption's file", table.name),
            ),
            _ => Ok(()),
        }
    }
}

impl Seeded {
    fn is_whole(&self, design: &Design) -> bool {
        let count = design.configurations.len();
        [self.arguments.len(), self.varies.len()] == [count; 2]
            && design
                .seeds
                .iter()
                .all(|seed| self.requests.get(seed).is_some_and(|all| all.len() == count))
    }
}

/// Finds the field of a refusal: that of an option which the error names, a varied one if possible.
fn blame(refusal: Refusal, settings: &[Setting], configuration: &str) -> Mistake {
    let (problem, usual) = match refusal {
        Refusal::Options(error) => match problem_of(&error) {
            problem if problem.code() == warnings::Code::WarmUpTooLong => {
                (problem, ["until", "trace"])
            }
            problem => (problem, ["policy", "policy"]),
        },
        Refusal::Trace(error) => (problem_of(&error), ["trace", "manifests"]),
    };
    let named = problem.options();
    let field = |name: &str| match name {
        "resample" => Some("resample"),
        name => settings.iter().find(|it| it.name == name).map(|it| it.field.as_str()),
    };
    let field = named
        .iter()
        .map(String::as_str)
        .chain(usual)
        .chain(["trace"])
        .find_map(field)
        .unwrap_or("options");
    let problem = match configuration {
        "" => problem,
        _ => problem!("{problem} (with {configuration})", problem, configuration),
    };
    Mistake { field: field.to_owned(), problem }
}
