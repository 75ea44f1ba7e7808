//! Extends a study in the output folder that somebody has passed on.
//!
//! The folder's own `study.yaml` finds the inputs, the code and the runs that the folder stores. A file that exists outside
//! the folder takes precedence over its copy, because the study's author may run the same file after changing an input.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf, absolute};

use super::file::Source;
use super::host::Host;
use super::inputs::{Kind, original_of};
use super::lab::{Lab, Request};
use super::plan::{Plan, Unit};
use super::report::{Manifest, STUDY};
use super::results::Records;
use super::store::{Record, Store};
use super::{StudyArgs, is_study, stored};
use crate::manifest::COMMIT;
use crate::number::counted;

/// The output folder of an earlier study.
#[derive(Debug)]
pub(super) struct Received {
    pub folder: PathBuf,
    /// The folder as the user has named it.
    shown: PathBuf,
    pub plan: Plan,
}

impl Received {
    /// Returns the output folder whose `study.yaml` a study was read from, if it was.
    pub(super) fn around(source: &Source) -> anyhow::Result<Option<Self>> {
        let path = source.path.as_deref().filter(|path| path.ends_with(STUDY));
        let Some(folder) = path.and_then(Path::parent).filter(|folder| is_study(folder)) else {
            return Ok(None);
        };
        let shown = if folder.as_os_str().is_empty() { Path::new(".") } else { folder };
        // A `plan.json` of something else, or a damaged one, has nothing to offer. The study may need nothing either.
        let Ok(plan) = Plan::read(shown) else { return Ok(None) };
        Ok(Some(Self { folder: absolute(shown)?, shown: shown.to_owned(), plan }))
    }

    /// Returns the folder's study with the settings of its runs that the text does not state.
    pub(super) fn complete(&self, source: &Source, host: &dyn Host) -> Source {
        match self.plan.studies.iter().find(|planned| planned.prefix.is_empty()) {
            Some(planned) => stored::with_settings_of(planned, source, &|text| host.note(text)),
            None => source.clone(),
        }
    }

    /// Lets the host load the policies and the stored code. Returns the options with which the study then runs.
    pub(super) fn load_code(
        &self,
        source: &Source,
        policies: &[String],
        args: &StudyArgs,
        host: &dyn Host,
    ) -> anyhow::Result<StudyArgs> {
        let mut args = args.clone();
        let inputs = Manifest::read(&self.folder)
            .map_or_else(|_| self.plan.inputs.clone(), |manifest| manifest.inputs);
        for input in
            inputs.iter().filter(|input| input.kind != Kind::DataFrame && input.copy.is_some())
        {
            let original = original_of(Path::new(&input.path));
            // The copy may be the only one, so the new results keep it too.
            args.with_inputs |= !original.exists();
            if original.exists() && !input.is_at(&original) {
                host.note(&format!(
                    "note: the study reads `{}`, which differs from its copy in `{}`",
                    input.path,
                    self.shown.display()
                ));
            }
        }

        if self.plan.own_policies.is_none() {
            host.load_files_among(policies, args.with_inputs)?;
            return Ok(args);
        }
        let directory = std::env::current_dir()?;
        host.load_stored_code(&self.shown, &source.text, policies, args.with_inputs)?;
        let mut stored = self.plan.own_policies.iter().flat_map(|own| own.policies.keys());
        anyhow::ensure!(
            host.own_policies().is_some() || !stored.any(|name| policies.contains(name)),
            "the study has policies in Python: use the `experiments` that `pip install ./python` provides, or \
             `fauxmaster.study` in Python"
        );
        if std::env::current_dir()? != directory {
            args.out = directory.join(args.out);
        }
        Ok(args)
    }

    /// Returns the folder's runs that a new plan needs and that `store` lacks, by their names in the new plan.
    ///
    /// The name of a run covers the program and the installed packages, which differ on another computer. So a run also counts
    /// if it has the same commit, options, inputs and code, and if one run of its configuration gives the stored numbers
    /// again. `may_check` allows that repetition.
    pub(super) fn runs_for(
        &self,
        plan: &Plan,
        store: &Store,
        lab: &Lab<'_>,
        may_check: bool,
    ) -> Records {
        let own_store = Store { folder: self.folder.clone() };
        let mut earlier: BTreeMap<u64, Vec<Unit<'_>>> = BTreeMap::new();
        for unit in
            self.plan.units().into_iter().filter(|_| may_check && self.has_same_sources(plan))
        {
            earlier.entry(unit.seed).or_default().push(unit);
        }

        let mut records = Records::new();
        let mut is_reproduced = BTreeMap::new();
        for unit in plan.units().into_iter().filter(|unit| store.read(&unit.id).is_none()) {
            if let Some(record) = own_store.read(&unit.id) {
                records.insert(unit.id, record);
                continue;
            }
            let twin = earlier
                .get(&unit.seed)
                .into_iter()
                .flatten()
                .find(|twin| self.is_same_run(twin.request(), unit.request(), plan));
            let Some(record) = twin.and_then(|twin| own_store.read(&twin.id)) else { continue };
            let check = || {
                Record::of(lab, unit.request(), unit.seed)
                    .is_ok_and(|again| again.has_results_of(&record))
            };
            if *is_reproduced.entry(unit.configuration).or_insert_with(check) {
                records.insert(unit.id, record);
            }
        }

        let folder = self.shown.display();
        let differing_count = is_reproduced.values().filter(|is_same| !**is_same).count();
        if differing_count < is_reproduced.len() {
            lab.host.note(&format!(
                "the runs in `{folder}` come from another installation; they are reused where one run of each configuration gave the same results here"
            ));
        }
        if differing_count > 0 {
            let configurations = counted(differing_count, "configuration");
            lab.host.note(&format!("warning: the stored runs of {configurations} give other results here, so they are repeated"));
        }
        if self.plan.commit != COMMIT {
            lab.host.note(&format!(
                "commit {} did the runs in `{folder}`, and {COMMIT} made this program, so they are repeated",
                self.plan.commit
            ));
        }
        records
    }

    /// Whether a new plan has the folder's version of the program, and of each input file that both read.
    fn has_same_sources(&self, plan: &Plan) -> bool {
        let is_unchanged = |path: &str, sha256: &str| {
            plan.inputs.iter().all(|input| input.path != path || input.sha256 == sha256)
        };
        self.plan.commit == plan.commit
            && self.plan.inputs.iter().all(|input| is_unchanged(&input.path, &input.sha256))
    }

    /// Whether a stored request and one of a new plan differ only in the installation.
    fn is_same_run(&self, stored: &Request, new: &Request, plan: &Plan) -> bool {
        let has_same_code = match (&self.plan.code, &plan.code) {
            (Some(stored), Some(new)) => {
                stored.metrics == new.metrics
                    && stored
                        .files
                        .iter()
                        .all(|(name, text)| new.files.get(name).is_none_or(|now| now == text))
            }
            (Some(code), None) | (None, Some(code)) => code.metrics.is_empty(),
            (None, None) => true,
        };
        // The commit does not cover a policy that the user has compiled into the program.
        let is_compiled_in = new.policy().is_some_and(|name| {
            scheduler::Policy::by_name(name).is_ok_and(|policy| policy.is_own())
        });
        has_same_code
            && !is_compiled_in
            && Request { hash: new.hash.clone(), ..stored.clone() } == *new
    }
}
