//! `borgmaster recover`: makes one replica the whole master of a cell that has lost most of its replicas, or all of them.
//!
//! This module handles the folder, the key and the report. [`borgmaster_replica::recovery`] makes the new log.

use std::fs::{self, DirBuilder, File};
use std::io::{BufReader, BufWriter, Write as _};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use borgmaster_replica::recovery::{Heir, Recovered, Remains};
use callers::Key;
use cell::file::CellFile;
use cell::live::{Entry, Member, State};
use clap::Args;
use client::show;

use crate::config::{Place, check_address, is_unspecified};
use crate::identity::{Identity, KEY, ROSTER};
use crate::replica_thread::now;
use crate::store::{Store, lock};

#[derive(Args, Debug)]
pub(crate) struct RecoverArgs {
    /// Data folder of the stopped survivor, or a new folder with --from
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
    /// Recover from this cell file of `borgcfg checkpoint`
    #[arg(long, value_name = "FILE", requires = "advertise")]
    from: Option<PathBuf>,
    /// Copy of db/key.pem of one of the lost replicas
    ///
    /// Machines and users trust only the replicas' keys. Without this option, each of them needs a new join token.
    #[arg(long, value_name = "FILE", requires = "from")]
    key: Option<PathBuf>,
    /// Address at which clients will reach the replica
    ///
    /// A survivor keeps its address by default.
    #[arg(long, value_name = "HOST:PORT", value_parser = reachable)]
    advertise: Option<String>,
    /// Address at which other replicas will reach it, if not --advertise
    #[arg(long, value_name = "HOST:PORT", requires = "advertise", value_parser = reachable)]
    advertise_peer: Option<String>,
    /// Storage engine for the new folder
    #[arg(long, requires = "from")]
    store: Option<Store>,
    /// Recover the cell; without --yes, only describe the recovery
    #[arg(long)]
    pub yes: bool,
}

fn reachable(address: &str) -> anyhow::Result<String> {
    check_address(address)?;
    ensure!(!is_unspecified(address), "other machines cannot reach a replica at {address}");
    Ok(address.to_owned())
}

impl RecoverArgs {
    fn address(&self) -> Option<String> {
        let client = self.advertise.clone()?;
        Some(
            Place { peer: self.advertise_peer.clone().unwrap_or_else(|| client.clone()), client }
                .to_text(),
        )
    }
}

/// What an operator should do with a replica whose machines obey a recovered cell.
pub(crate) const ADVICE_IF_SUPERSEDED: &str =
    "stop this replica for good, or run `borgmaster recover` on it if this is the cell to keep";

/// Recovers a cell, or only works the recovery out. Returns the report.
///
/// # Errors
/// If the folder or a file cannot be used. A survivor's log is then unchanged.
pub(crate) fn recover(args: &RecoverArgs) -> anyhow::Result<String> {
    let mut report = match &args.from {
        Some(file) => from_backup(args, file)?,
        None => from_survivor(args)?,
    };
    report.push(match args.yes {
        true => "Recovered. Start this replica, and then add new replicas under numbers that the cell has never used.",
        false => "Nothing was changed. Add --yes if the other replicas are lost for good.",
    }.to_owned());
    Ok(report.join("\n"))
}

fn from_survivor(args: &RecoverArgs) -> anyhow::Result<Vec<String>> {
    let folder = args.data.join("db");
    let no_data = || {
        format!(
            "{} holds no log of a replica; name the folder that contains `db`, which with --config is a subfolder such as \
             replica-1; if no replica has survived, --from recovers from a cell file",
            args.data.display()
        )
    };
    let (store, identity) =
        Store::of(&folder).zip(Identity::read(&folder)?).with_context(no_data)?;
    let _lock = lock(&args.data).context("stop the replica first")?;
    let mut engine = store.open(&folder)?;
    let remains = Remains::of_replica(&engine.load()?)?;
    ensure!(remains.state.now().0 > 0, no_data());

    let address = args.address().or_else(|| remains.addresses.get(&identity.id).cloned());
    let address =
        address.context("the log does not have this replica's address: add --advertise")?;
    let key_file = folder.join(KEY);
    let key = Key::open(&key_file).with_context(|| key_file.display().to_string())?;
    let before = remains.state.clone();
    let heir = Heir { id: identity.id, address, key: key.public() };
    let recovered = remains.recover(heir.clone(), now());
    let mut report = describe(&before, &recovered.state, &heir);
    if args.yes {
        let copy = args.data.join(format!("before-recovery-{}.cell", before.index()));
        save(&before, &copy).with_context(|| format!("cannot write {}", copy.display()))?;
        report.push(format!("The state before the recovery is saved in {}.", copy.display()));
        engine.write(&recovered.write)?;
        engine.sync()?;
        note_members(&folder, &recovered)?;
    }
    Ok(report)
}

fn from_backup(args: &RecoverArgs, path: &Path) -> anyhow::Result<Vec<String>> {
    let folder = args.data.join("db");
    ensure!(!folder.exists(), "{} exists: --from needs a new data folder", folder.display());
    let before = read_state(path).with_context(|| path.display().to_string())?;
    let (id, key) = match &args.key {
        Some(path) => {
            read_replica_key(path, &before).with_context(|| format!("--key {}", path.display()))?
        }
        None => (1, Key::random()?),
    };

    let heir =
        Heir { id, address: args.address().context("--advertise is missing")?, key: key.public() };
    let remains = Remains { state: before.clone(), term: 0, addresses: Default::default() };
    let recovered = remains.recover(heir.clone(), now());
    let mut report = describe(&before, &recovered.state, &heir);
    report.push(
        "Keys and permissions are those of the file: revoke again what you have revoked since."
            .to_owned(),
    );
    if !before.roster().needs_proof {
        report.push("The file does not require authentication. If the lost replicas ran with --security required, use that option again.".to_owned());
    }
    if args.yes {
        // The folder gets its name only when it is complete: a replica would found a new cell in half of one.
        fs::create_dir_all(&args.data).with_context(|| args.data.display().to_string())?;
        let _lock = lock(&args.data)?;
        let draft = args.data.join("db.recover");
        crate::convert::remove(&draft)?;
        DirBuilder::new()
            .mode(0o700)
            .create(&draft)
            .with_context(|| draft.display().to_string())?;
        let mut engine = args.store.unwrap_or_default().open(&draft)?;
        engine.write(&recovered.write)?;
        engine.sync()?;
        drop(engine);
        key.keep(&draft.join(KEY)).context(KEY)?;
        Identity { cell: before.settings().cell_name.clone(), id }.keep(&draft)?;
        note_members(&draft, &recovered)?;
        fs::rename(&draft, &folder).with_context(|| folder.display().to_string())?;
        File::open(&args.data)?.sync_all()?;
    }
    Ok(report)
}

fn read_state(path: &Path) -> anyhow::Result<State> {
    let file = CellFile::read(BufReader::new(File::open(path)?))?;
    Ok(file.state_at(file.last_index())?)
}

/// Reads a key, and returns it with the number of the replica that it belongs to.
fn read_replica_key(path: &Path, state: &State) -> anyhow::Result<(u64, Key)> {
    // `Key::open` would make a new key in place of a missing file.
    fs::metadata(path)?;
    let key = Key::open(path)?;
    let Some(&Member::Replica(id)) = state.roster().keys.get(&key.public()) else {
        bail!("the cell file knows no replica with this key");
    };
    Ok((id, key))
}

/// Writes a cell file that only its owner can read, because it holds the environments of all jobs.
fn save(state: &State, path: &Path) -> anyhow::Result<()> {
    let file = File::options().write(true).create(true).truncate(true).mode(0o600).open(path)?;
    let mut out = BufWriter::new(&file);
    cell::file::write::<Entry>(&mut out, state, [], state.index())?;
    out.flush()?;
    Ok(file.sync_all()?)
}

/// Stores the members for the replica's first moments, in which it must not trust the lost replicas.
fn note_members(folder: &Path, recovered: &Recovered) -> anyhow::Result<()> {
    let state = &recovered.state;
    client::keep(&folder.join(ROSTER), &(state.index(), state.roster().for_machines()))
        .context(ROSTER)
}

fn describe(before: &State, after: &State, heir: &Heir) -> Vec<String> {
    let cell = before.cell_status();
    let (_, next_job) = after.next_numbers();
    let mut lines = vec![
        format!(
            "Cell {} at index {}, as of {}: {}, {}, {}.",
            cell.name,
            cell.index,
            show::time(cell.now),
            show::count(cell.machine_count, "machine"),
            show::count(cell.job_count, "job"),
            show::count(before.running_count(), "running task"),
        ),
        "Any later changes are lost, and the tasks that were placed later will be stopped."
            .to_owned(),
        format!(
            "Replica {} at {} becomes the only replica. Job numbers continue from {next_job}.",
            heir.id,
            Place::from_text(&heir.address).client
        ),
    ];

    let shrunk = before
        .jobs()
        .filter(|(_, job)| after.job_of(job.uid).is_some_and(|now| now.alive() < job.alive()));
    let names: Vec<&str> = shrunk.map(|(_, job)| job.name()).collect();
    if !names.is_empty() {
        lines.push(format!(
            "The pending tasks of these jobs fail, because they may run at most once and may have run since: {}. \
             `borgcfg restart` runs them.", names.join(", ")));
    }
    if !before.roster().keys.contains_key(&heir.key) {
        lines.push("The replica has a new key. With authentication, every machine and user needs a new join token: \
             `borgcfg machines invite NAME`, `borgcfg users invite NAME`.".to_owned());
    }
    lines
}
