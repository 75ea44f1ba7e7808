//! Presets: `compare`, `replay`, `gap` and `gpu` as parts that the runner of studies does, stores and gives to Slurm.
//! Each then writes its own files from the outcomes.

use std::path::{Path, PathBuf};
use std::{fs, io};

use anyhow::{Context, ensure};
use fauxmaster::kube::config::find_policy;
use fauxmaster::measure::program_hash;
use replay::Options;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Serializer, Value, json};

use crate::compare::Laboratory;
use crate::gap::{GapFlags, Gaps};
use crate::gpu::{GpuFlags, Inflations};
use crate::output::sha256;
use crate::plan::CompareFlags;
use crate::replay::Replays;
use crate::replay::design::ReplayDesign;
use crate::report::Repeatable;
use crate::run::Progress;
use crate::study::runner::{EngineArgs, Folder, Job, Origin, Runner, Stored, What};
use crate::study::{Host, Record};

/// The folder, in that of a report, which has its runs until it is written.
pub(crate) const UNFINISHED: &str = "unfinished-runs";

/// An experiment with its trace.
pub(crate) trait Preset: Sync {
    /// What names a run.
    type Part: Serialize + DeserializeOwned + Sync;
    type Outcome: Serialize + Deserialize<'static> + Send;

    /// Returns the flags, the SHA-256 of the trace, and the names of the policies.
    fn inputs(&self) -> (Spec, &str, Vec<String>);

    /// Names a run in messages.
    fn name(&self, part: &Self::Part) -> String;

    fn run(&self, part: &Self::Part) -> anyhow::Result<Self::Outcome>;
}

/// The flags from which another process makes the same preset.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Spec {
    Compare(CompareFlags),
    Gap(GapFlags),
    Gpu(GpuFlags),
    Replay(Box<ReplayDesign>),
}

/// Any preset.
pub(crate) trait Parts: Sync {
    /// Returns the SHA-256 of all that decides its runs, beside the program.
    fn hash(&self) -> String;

    fn run_part(&self, part: &Value) -> anyhow::Result<Record>;
}

impl<P: Preset> Parts for P {
    fn hash(&self) -> String {
        let (spec, trace, policies) = self.inputs();
        // The name of a configuration file does not tell its content.
        let base = |name: &String| {
            find_policy(name.trim_end_matches(Options::OPTIMISED)).map(|it| it.base)
        };
        sha256(
            format!("{} {trace} {:?}", json!(spec), Vec::from_iter(policies.iter().flat_map(base)))
                .as_bytes(),
        )
    }

    fn run_part(&self, part: &Value) -> anyhow::Result<Record> {
        Ok(Outcome(self.run(&P::Part::deserialize(part)?)?).to_record())
    }
}

/// Reads the trace of the preset that another process has planned.
pub(crate) fn read(origin: &Origin) -> anyhow::Result<Box<dyn Parts + Send>> {
    let preset: Box<dyn Parts + Send> =
        match origin.preset.clone().context("the bundle names no preset")? {
            Spec::Compare(flags) => Box::new(Laboratory::load(flags)?),
            Spec::Gap(flags) => Box::new(Gaps { trace: flags.trace().load()?, flags }),
            Spec::Gpu(flags) => Box::new(Inflations::load(flags)?),
            Spec::Replay(design) => Box::new(Replays::load(*design)?),
        };
    ensure!(
        preset.hash() == origin.plan,
        "the trace or a policy's file has changed since the runs were planned"
    );
    Ok(preset)
}

impl Runner<'_> {
    /// Returns the outcome of each part, or the first error.
    pub(crate) fn outcomes<P: Preset>(
        &self,
        preset: &P,
        parts: &[P::Part],
        progress: &(dyn Fn(Progress<'_>) + Sync),
    ) -> anyhow::Result<Vec<P::Outcome>> {
        self.outcomes_by(preset, parts, progress, |part| preset.run(part))
    }

    /// Does the same, with what stands for [`Preset::run`] in this process.
    pub(crate) fn outcomes_by<P: Preset>(
        &self,
        preset: &P,
        parts: &[P::Part],
        progress: &(dyn Fn(Progress<'_>) + Sync),
        run: impl Fn(&P::Part) -> anyhow::Result<P::Outcome> + Sync,
    ) -> anyhow::Result<Vec<P::Outcome>> {
        let origin = self.folder.as_ref().map(|it| (&it.origin.plan, &it.origin.program));
        let job = |part: &P::Part| Job {
            id: sha256(json!((origin, part)).to_string().as_bytes())[..32].to_owned(),
            name: preset.name(part),
            what: What::Part(json!(part)),
        };
        let jobs: Vec<Job> = parts.iter().map(job).collect();
        let ran = self.run(&jobs, progress, |at| run(&parts[at]).map(Outcome))?;
        ran.into_iter().map(|it| Ok(it?.0)).collect()
    }
}

/// The folder of a preset's runs, which goes when they are no longer needed.
#[derive(Debug)]
pub(crate) struct Unfinished {
    path: PathBuf,
    /// The innermost folder above it that was there before.
    above: PathBuf,
}

impl Unfinished {
    /// Opens it in the folder of a report.
    pub(crate) fn open<'h>(
        out: &Path,
        preset: &impl Preset,
        args: &EngineArgs,
        host: &'h dyn Host,
    ) -> anyhow::Result<(Self, Folder<'h>)> {
        let (path, program) = (std::path::absolute(out.join(UNFINISHED))?, host.program()?);
        let above = path.ancestors().skip(1).find(|it| it.exists()).unwrap_or(&path).to_owned();
        let program = program_hash(&program)
            .with_context(|| format!("cannot read `{}`", program.display()))?;
        let origin = Origin {
            plan: preset.hash(),
            program,
            own_policies: None,
            code: None,
            preset: Some(preset.inputs().0),
        };
        Ok((Self { path: path.clone(), above }, Folder::open(&path, origin, args.clone(), host)?))
    }

    /// Removes the runs, and the folders that were made for them unless they hold anything else.
    pub(crate) fn remove(&self) {
        // What is left does no harm.
        ["runs", "work"]
            .into_iter()
            .for_each(|name| drop(fs::remove_dir_all(self.path.join(name))));
        let _ =
            self.path.ancestors().take_while(|it| *it != self.above).try_for_each(fs::remove_dir);
    }
}

/// An outcome as a line of JSON. Floats are written as their bits, because the reader of JSON may round the last digit.
struct Outcome<T>(T);

const BITS: &str = "f64";

struct FloatsAsBits;

impl serde_json::ser::Formatter for FloatsAsBits {
    fn write_f64<W: ?Sized + io::Write>(&mut self, writer: &mut W, value: f64) -> io::Result<()> {
        write!(writer, r#"{{"{BITS}":{}}}"#, value.to_bits())
    }

    fn write_f32<W: ?Sized + io::Write>(&mut self, writer: &mut W, value: f32) -> io::Result<()> {
        self.write_f64(writer, value.into())
    }
}

impl<T: Serialize + Deserialize<'static> + Send> Stored for Outcome<T> {
    fn to_record(&self) -> Record {
        // A tree of values would take twenty times the memory of the text.
        let mut line = Vec::new();
        self.0
            .serialize(&mut Serializer::with_formatter(&mut line, FloatsAsBits))
            .expect("an outcome is JSON");
        Record::of_line(str::from_utf8(&line).expect("JSON is text"))
    }

    fn of_record(record: Record) -> Option<Self> {
        let mut value: Value = serde_json::from_str(record.line(0)).ok()?;
        replace_in(&mut value, &|it| Some(f64::from_bits(it.get(BITS)?.as_u64()?).into()));
        // Released reports hold `&'static str`. Only a command reads records, and it needs them to its end.
        T::deserialize(&*Box::leak(Box::new(value))).ok().map(Self)
    }
}

fn replace_in(value: &mut Value, new: &impl Fn(&Value) -> Option<Value>) {
    match (new(value), value) {
        (Some(new), value) => *value = new,
        (None, Value::Array(items)) => items.iter_mut().for_each(|it| replace_in(it, new)),
        (None, Value::Object(fields)) => fields.values_mut().for_each(|it| replace_in(it, new)),
        (None, _) => {}
    }
}
