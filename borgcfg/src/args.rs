//! The command line.

use clap::{Parser, Subcommand};

use crate::command::{
    apply, capabilities, change, completions, dev, events, exec, export, file, fits, history,
    import, logs, machines, members, quota, render, repack, replicas, restart, run, scale, schema,
    security, services, settings, status, top, wait_for, web, why,
};
use crate::options::Options;

/// Runs jobs on a cell, a group of machines under one master, and shows and changes the cell.
///
/// Name any replica of the cell's master with --cell; borgcfg finds the leader by itself. With
/// --json every answer is JSON on standard output: times are milliseconds since 1970, and a
/// resource's name ends in its unit.
///
/// Exit codes: 0 done, 1 the cell refuses or does not answer, 2 bad input; `exec` and `run` end with that of
/// their command.
///
/// Example: borgcfg dev up; borgcfg submit examples/hello.yaml --wait; borgcfg logs hello
#[derive(Debug, Parser)]
#[command(name = "borgcfg", version)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub options: Options,
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Submit the jobs and alloc sets of a file, or a batch script of Slurm
    ///
    /// `borgcfg schema` describes the fields of a job. An alloc set is room on machines that several
    /// jobs share.
    ///
    /// Example: borgcfg submit examples/hello.yaml --wait
    ///
    /// Example: echo '{name: hi, priority: 50, limit: {ram: 64MiB}, run: {command: [date, -u]}}' | borgcfg
    /// submit -
    ///
    /// Example: borgcfg submit train.sh --sbatch='--array=1-200%4' -- data.csv
    Submit(change::SubmitArgs),
    /// Run a command or a shell in room of its own, and end with its exit code
    ///
    /// It gets your environment and starts in your working directory. The room is freed when it ends, or you log out.
    ///
    /// Example: borgcfg run --cpu 2 --ram 4Gi -- python3 train.py
    ///
    /// Example: borgcfg run --gpus 1 --time 2h
    Run(run::RunArgs),
    /// Show the cell and its jobs, or a job and its tasks
    ///
    /// Example: borgcfg status hello
    ///
    /// Example: borgcfg status --phase pending
    Status(status::StatusArgs),
    /// Start a rolling update of jobs to new specs, or roll the last one back
    ///
    /// Example: borgcfg status hello --spec > hello.yaml; edit it; borgcfg update hello.yaml
    ///
    /// Example: borgcfg update --undo hello
    Update(change::UpdateArgs),
    /// Bring the cell to what files say: submit the jobs that it lacks, and update those that differ
    ///
    /// Jobs that no file has are left alone, unless --prune is given. Applying the same files again does nothing.
    ///
    /// Example: borgcfg apply shop/ --wait
    ///
    /// Example: borgcfg apply shop/ --group shop --prune --plan
    Apply(apply::ApplyArgs),
    /// Show in which fields the jobs of files differ from those of the cell
    ///
    /// Example: borgcfg diff shop/
    Diff(apply::DiffArgs),
    /// Write job files for what another system runs
    ///
    /// Example: borgcfg import compose compose.yaml
    Import(import::ImportArgs),
    /// Wait until jobs run well, have finished, or are gone; fail once that cannot happen any more
    ///
    /// Example: borgcfg wait web --for updated
    Wait(wait_for::WaitForArgs),
    /// Kill jobs, or some of their tasks
    ///
    /// Example: borgcfg kill hello
    ///
    /// Example: borgcfg kill web/3 web/4
    Kill(change::KillArgs),
    /// Start jobs again task by task, as in a rolling update, or some of their tasks at once
    ///
    /// Tasks that were killed or failed come back, too.
    ///
    /// Example: borgcfg restart web --wait
    ///
    /// Example: borgcfg restart web/3
    Restart(restart::RestartArgs),
    /// Change the number of a job's tasks
    ///
    /// Example: borgcfg scale web 5 --wait
    Scale(scale::ScaleArgs),
    /// Explain the autoscaler's last decision: what was measured, what was proposed, and which rule held
    ///
    /// Example: borgcfg why-scale web
    WhyScale(scale::WhyScaleArgs),
    /// List the last specs of a job: who changed what, and when
    ///
    /// Example: borgcfg history web
    History(history::HistoryArgs),
    /// Let an update go on from its canaries to all tasks
    ///
    /// Example: borgcfg promote web --wait
    Promote(history::PromoteArgs),
    /// List the jobs that others can reach by name, with their ports
    ///
    /// Example: borgcfg services
    Services,
    /// Show where the tasks of a service listen, and which of them are ready
    ///
    /// Example: borgcfg endpoints web --follow
    Endpoints(services::EndpointsArgs),
    /// Explain why a task is where it is, or why it is pending and what would place it
    ///
    /// Example: borgcfg why hello/0
    Why(why::WhyArgs),
    /// List the batch queue: the order, why each job waits, and its expected start
    ///
    /// Example: borgcfg queue
    Queue,
    /// Count how many more tasks of a job would fit into the cell now
    ///
    /// Example: borgcfg fits hello
    ///
    /// Example: borgcfg fits examples/master/hello.yaml
    Fits(fits::FitsArgs),
    /// List, add, drain, reopen and remove machines
    ///
    /// Example: borgcfg machines
    ///
    /// Example: borgcfg machines drain m-3
    Machines(machines::MachinesArgs),
    /// Move tasks, to free whole machines or stranded resources
    ///
    /// A moved task stops, and starts anew on the other machine. One task moves at a time, and ctrl-c is safe at any
    /// moment.
    ///
    /// Example: borgcfg repack --plan --max-moves 20
    Repack(repack::RepackArgs),
    /// List granted and used quota, or grant some
    ///
    /// Example: borgcfg quota set ann production --cpu 100 --ram 400GiB
    Quota(quota::QuotaArgs),
    /// Set a user's permissions, such as changing the jobs of others, to those named
    ///
    /// Example: borgcfg permissions ann machines quota
    #[command(visible_alias = "permissions")]
    Capabilities(capabilities::CapabilitiesArgs),
    /// Show the settings of the cell, or change some
    ///
    /// Example: borgcfg settings poll_interval_ms=500
    Settings(settings::SettingsArgs),
    /// Print what happened to the cell, a job or a task, and with --follow what happens
    ///
    /// Example: borgcfg events --follow
    ///
    /// Example: borgcfg events hello/0
    Events(events::EventsArgs),
    /// Print the standard output and standard error of a task, or of all tasks of a job
    ///
    /// Lines of several tasks have the task's name in front.
    ///
    /// Example: borgcfg logs hello/0 --follow
    ///
    /// Example: borgcfg logs hello --since 10m --tail 20
    Logs(logs::LogsArgs),
    /// Run a command inside a running task, and end with its exit code
    ///
    /// Example: borgcfg exec hello/0 -- sh
    ///
    /// Example: borgcfg exec hello/0 -- sh -c 'ls -la; env'
    Exec(exec::ExecArgs),
    /// Show what tasks and machines use, beside limits and reservations; refreshes on a terminal
    ///
    /// Example: borgcfg top --job hello
    Top(top::TopArgs),
    /// Open the cell's web page in a browser, logged in as you
    ///
    /// The page only reads, and shows what you may see with borgcfg. Masters serve it with --web.
    ///
    /// Example: borgcfg web
    ///
    /// Example: borgcfg web --metrics-token > /etc/prometheus/cell.token
    Web(web::WebArgs),
    /// Start or stop a local cell on this machine
    ///
    /// Its tasks are real: this needs Linux, and root or cgroups that were delegated to you.
    ///
    /// Example: borgcfg dev up
    Dev(dev::DevArgs),
    /// Save the cell to a file, for `restore` and `fauxmaster load`
    ///
    /// Example: borgcfg checkpoint --out today.cell; fauxmaster load today.cell why hello/0
    Checkpoint(file::CheckpointArgs),
    /// Write the cell's history as a trace, for DuckDB and `fauxmaster replay`
    ///
    /// Example: borgcfg export trace --out trace
    Export(export::ExportArgs),
    /// Replace everything that the cell holds by the state in a file
    ///
    /// Machines stay. A task that still runs where the file has it goes on; the file's other tasks
    /// become pending.
    ///
    /// Example: borgcfg restore today.cell --yes
    Restore(file::RestoreArgs),
    /// List, add, replace and remove the replicas of the master
    ///
    /// Example: borgcfg replicas add 4 127.0.0.1:7204 --client 127.0.0.1:7104
    Replicas(replicas::ReplicasArgs),
    /// Invite users from other machines to the cell
    ///
    /// Example: borgcfg users invite ann > ann.txt
    Users(members::UsersArgs),
    /// Join a cell by a join token, so that it knows you from this machine
    ///
    /// Example: borgcfg login ann.txt
    Login(members::LoginArgs),
    /// Take the keys of members away: they get no answer from then on
    ///
    /// Example: borgcfg revoke machine/m-17
    Revoke(members::RevokeArgs),
    /// Show who belongs to the cell and who called unauthenticated lately, or require authentication
    ///
    /// Example: borgcfg security
    ///
    /// Example: borgcfg security required
    Security(security::SecurityArgs),
    /// Print the JSON Schema of a job file, with which editors complete and check job files
    ///
    /// Example: borgcfg schema > job.schema.json
    Schema(schema::SchemaArgs),
    /// Print the job file that a Jsonnet program makes, which `submit` and `update` would take
    ///
    /// Example: borgcfg render examples/shop.jsonnet
    Render(render::RenderArgs),
    /// Print a completion script for a shell
    ///
    /// Example: source <(borgcfg completions bash)
    ///
    /// Example: borgcfg completions fish > ~/.config/fish/completions/borgcfg.fish
    Completions(completions::CompletionsArgs),
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_command_line_is_sound_and_every_command_has_an_example() {
        let mut command = Cli::command();
        command.build();
        command.clone().debug_assert();
        let mut parts: Vec<&clap::Command> = command.get_subcommands().collect();
        while let Some(part) = parts.pop() {
            if part.get_name() == "help" {
                continue;
            }
            let about = part.get_long_about().map(ToString::to_string).unwrap_or_default();
            assert!(about.contains("Example: "), "{}", part.get_name());
            parts.extend(part.get_subcommands());
        }
    }

    #[test]
    fn a_bad_name_is_told_by_its_option() {
        for arguments in [
            &["status", "--owner", ""][..],
            &["quota", "--owner", "a b"],
            &["quota", "set", "", "batch"],
            &["capabilities", "a/b"],
        ] {
            let all = std::iter::once(&"borgcfg").chain(arguments);
            let said = Cli::try_parse_from(all).unwrap_err().to_string();
            assert!(said.contains("--owner") || said.contains("<USER>"), "{said}");
        }
    }

    #[test]
    fn the_command_of_exec_may_follow_without_dashes() {
        for arguments in [
            &["exec", "-it", "web/0", "--", "sh", "-c", "ls --user"][..],
            &["exec", "-it", "web/0", "sh", "-c", "ls --user"],
            &["exec", "web/0", "-it", "--user", "x", "--", "sh", "-c", "ls --user"],
        ] {
            let cli = Cli::try_parse_from(std::iter::once(&"borgcfg").chain(arguments)).unwrap();
            let Command::Exec(exec) = cli.command else { panic!("{arguments:?}") };
            assert!(
                format!("{exec:?}").contains(r#"command: ["sh", "-c", "ls --user"]"#),
                "{exec:?}"
            );
        }
    }

    #[test]
    fn options_may_stand_anywhere() {
        let cli =
            Cli::try_parse_from(["borgcfg", "status", "--cell", "a:1,b:2,a:1", "--user", "x"]);
        let options = cli.unwrap().options;
        assert_eq!(options.config().cell, ["a:1", "b:2"]);
        assert_eq!(options.user().unwrap(), "x");
        Cli::try_parse_from(["borgcfg", "status", "--cell", "nowhere"]).unwrap_err();
    }
}
