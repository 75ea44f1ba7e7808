//! The command line.

use clap::{Parser, Subcommand};

use crate::command::{
    apply, capabilities, change, completions, dev, events, exec, export, file, fits, history,
    import, logs, machines, members, quota, render, repack, replicas, restart, run, scale, schema,
    security, services, settings, status, top, wait_for, web, why,
};
use crate::options::Options;

/// Run jobs on a cell (a cluster under one master), and manage the cell.
///
/// Give the address of any master replica with --cell, and borgcfg finds the leader. With --json, every command
/// prints JSON on standard output. In JSON, times are milliseconds since 1970, and each resource's name ends in its
/// unit.
///
/// Exit codes: 0 success, 1 the cell refused or did not answer, 2 invalid input. `exec` and `run` return the exit
/// code of the command that they ran.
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
    /// Submit a job file or a Slurm batch script
    ///
    /// `borgcfg schema` describes the fields of a job. A job file can also define alloc sets, which reserve resources
    /// on machines for several jobs to share.
    ///
    /// Example: borgcfg submit examples/hello.yaml --wait
    ///
    /// Example: echo '{name: hi, priority: 50, limit: {ram: 64MiB}, run: {command: [date, -u]}}' | borgcfg
    /// submit -
    ///
    /// Example: borgcfg submit train.sh --sbatch='--array=1-200%4' -- data.csv
    Submit(change::SubmitArgs),
    /// Run a command or a shell as an interactive job
    ///
    /// The command inherits your environment and working directory, and borgcfg returns its exit code. The job's
    /// resources are released when the command exits or you log out.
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
    /// Start a rolling update, roll back the last one, or change a time limit
    ///
    /// Example: borgcfg status hello --spec > hello.yaml; edit it; borgcfg update hello.yaml
    ///
    /// Example: borgcfg update --undo hello
    ///
    /// Example: borgcfg update --job train --time-limit 4d
    Update(change::UpdateArgs),
    /// Submit or update jobs so that they match job files
    ///
    /// Missing jobs are submitted, and jobs that differ are updated. Jobs that are in none of the files are left
    /// alone, unless you give --prune. Applying the same files again changes nothing.
    ///
    /// Example: borgcfg apply shop/ --wait
    ///
    /// Example: borgcfg apply shop/ --group shop --prune --plan
    Apply(apply::ApplyArgs),
    /// Show how job files differ from the jobs in the cell
    ///
    /// Example: borgcfg diff shop/
    Diff(apply::DiffArgs),
    /// Convert Compose or Kubernetes files to job files
    ///
    /// Example: borgcfg import compose compose.yaml
    Import(import::ImportArgs),
    /// Wait until jobs are healthy, finished or gone
    ///
    /// The command fails as soon as a job can no longer reach the requested state.
    ///
    /// Example: borgcfg wait web --for updated
    Wait(wait_for::WaitForArgs),
    /// Kill jobs, or some of their tasks
    ///
    /// Example: borgcfg kill hello
    ///
    /// Example: borgcfg kill web/3 web/4
    Kill(change::KillArgs),
    /// Restart jobs, or some of their tasks
    ///
    /// A job restarts task by task, as in a rolling update. Tasks that you name individually restart immediately.
    /// Killed and failed tasks are restarted too.
    ///
    /// Example: borgcfg restart web --wait
    ///
    /// Example: borgcfg restart web/3
    Restart(restart::RestartArgs),
    /// Change the number of a job's tasks
    ///
    /// Example: borgcfg scale web 5 --wait
    Scale(scale::ScaleArgs),
    /// Explain the autoscaler's last decision for a job
    ///
    /// Shows what the autoscaler measured, what it proposed, and which rule applied.
    ///
    /// Example: borgcfg why-scale web
    WhyScale(scale::WhyScaleArgs),
    /// List a job's recent versions: who changed what, and when
    ///
    /// Example: borgcfg history web
    History(history::HistoryArgs),
    /// Roll an update out from its canaries to all tasks
    ///
    /// Example: borgcfg promote web --wait
    Promote(history::PromoteArgs),
    /// List the jobs that are reachable by name, with their ports
    ///
    /// Example: borgcfg services
    Services,
    /// Show the addresses and readiness of a service's tasks
    ///
    /// Example: borgcfg endpoints web --follow
    Endpoints(services::EndpointsArgs),
    /// Explain a task's placement, or why it is pending
    ///
    /// For a pending task, the command also says what would let it be placed.
    ///
    /// Example: borgcfg why hello/0
    Why(why::WhyArgs),
    /// List the batch queue, with wait reasons and expected starts
    ///
    /// Example: borgcfg queue
    Queue,
    /// Count how many more tasks of a job would fit now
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
    /// Move tasks to free whole machines or stranded resources
    ///
    /// A moved task stops and then restarts on its new machine. Tasks move one at a time, and it is always safe to
    /// press Ctrl-C.
    ///
    /// Example: borgcfg repack --plan --max-moves 20
    Repack(repack::RepackArgs),
    /// Show quota and its usage, or grant quota
    ///
    /// Example: borgcfg quota set ann production --cpu 100 --ram 400GiB
    Quota(quota::QuotaArgs),
    /// Set a user's permissions
    ///
    /// The permissions that you list replace all of the user's current permissions.
    ///
    /// Example: borgcfg permissions ann machines quota
    #[command(visible_alias = "permissions")]
    Capabilities(capabilities::CapabilitiesArgs),
    /// Show or change the cell's settings
    ///
    /// Example: borgcfg settings poll_interval_ms=500
    Settings(settings::SettingsArgs),
    /// Print the events of the cell, a job or a task
    ///
    /// Example: borgcfg events --follow
    ///
    /// Example: borgcfg events hello/0
    Events(events::EventsArgs),
    /// Print the output of a task, or of all tasks of a job
    ///
    /// Both standard output and standard error are printed. With several tasks, each line starts with its task's
    /// name.
    ///
    /// Example: borgcfg logs hello/0 --follow
    ///
    /// Example: borgcfg logs hello --since 10m --tail 20
    Logs(logs::LogsArgs),
    /// Run a command inside a running task
    ///
    /// borgcfg returns the command's exit code.
    ///
    /// Example: borgcfg exec hello/0 -- sh
    ///
    /// Example: borgcfg exec hello/0 -- sh -c 'ls -la; env'
    Exec(exec::ExecArgs),
    /// Show the resource usage of tasks and machines
    ///
    /// Usage is shown next to limits and reservations. On a terminal, the display refreshes periodically.
    ///
    /// Example: borgcfg top --job hello
    Top(top::TopArgs),
    /// Open the cell's web page in a browser, logged in as you
    ///
    /// The page is read-only, and shows only what you are allowed to see with borgcfg. The masters must run with
    /// --web.
    ///
    /// Example: borgcfg web
    ///
    /// Example: borgcfg web --metrics-token > /etc/prometheus/cell.token
    Web(web::WebArgs),
    /// Start or stop a local cell on this machine
    ///
    /// The local cell runs real processes. It requires Linux, and either root or a delegated cgroup.
    ///
    /// Example: borgcfg dev up
    Dev(dev::DevArgs),
    /// Save the cell to a file, for `restore` and `fauxmaster load`
    ///
    /// Example: borgcfg checkpoint --out today.cell; fauxmaster load today.cell why hello/0
    Checkpoint(file::CheckpointArgs),
    /// Export the cell's history as a trace
    ///
    /// You can query the trace with DuckDB, or replay it with `fauxmaster replay`.
    ///
    /// Example: borgcfg export trace --out trace
    Export(export::ExportArgs),
    /// Replace the cell's state with a saved checkpoint
    ///
    /// The cell keeps its current machines. A task keeps running if it is still on the machine recorded in the file.
    /// The file's other tasks become pending.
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
    /// Log in to a cell from this machine with a join token
    ///
    /// Example: borgcfg login ann.txt
    Login(members::LoginArgs),
    /// Revoke the keys of users, machines or replicas
    ///
    /// The cell no longer answers a member whose key is revoked.
    ///
    /// Example: borgcfg revoke machine/m-17
    Revoke(members::RevokeArgs),
    /// List the cell's members, or require authentication
    ///
    /// The list also shows recent unauthenticated callers.
    ///
    /// Example: borgcfg security
    ///
    /// Example: borgcfg security required
    Security(security::SecurityArgs),
    /// Print the JSON Schema of job files
    ///
    /// Editors can use the schema to complete and validate job files.
    ///
    /// Example: borgcfg schema > job.schema.json
    Schema(schema::SchemaArgs),
    /// Print the job file that a Jsonnet program generates
    ///
    /// The output is what `submit` and `update` would use if you gave them the program.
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
