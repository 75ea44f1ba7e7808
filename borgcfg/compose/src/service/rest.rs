//! The fields that become nothing: each gets a finding that says what the task does without.

use crate::Level::{self, Changed, Impossible, Noted};
use crate::unread::Tables;

pub(super) const TABLES: Tables = Tables { left_out: LEFT_OUT, usual: USUAL };

const LEFT_OUT: &[(&str, Level, &str)] = &[
    (
        "privileged cap_add",
        Impossible,
        "the task has to do without further privileges on its machine",
    ),
    ("devices device_cgroup_rules", Impossible, "the task has to do without the machine's devices"),
    ("network_mode", Impossible, "the task has to do with the network of its machine"),
    ("pid ipc uts cgroup userns_mode", Impossible, "the task cannot choose or share namespaces"),
    ("sysctls", Impossible, "the task has to do with the kernel settings of its machine"),
    ("use_api_socket", Impossible, "the task has to do without the Docker socket"),
    ("configs.uid configs.gid configs.mode", Changed, "every user of the task can read the file"),
    ("post_start pre_stop", Impossible, "a cell runs no hooks: put them into the entry point"),
    ("provider models credential_spec", Impossible, "a cell has nothing that provides this"),
    (
        "deploy.resources.reservations.generic_resources",
        Impossible,
        "a cell counts no such resource",
    ),
    ("user group_add", Changed, "the program runs as the image's user, who may be root"),
    ("working_dir", Changed, "the program starts in the image's working directory"),
    ("read_only", Changed, "a job cannot make the image's files read-only"),
    ("cap_drop security_opt", Changed, "the task is confined like every other of the cell"),
    ("runtime isolation", Changed, "the machine chooses the runtime"),
    ("init", Changed, "a job cannot ask for an init process"),
    ("platform", Changed, "add a constraint if the cell's machines differ"),
    ("shm_size", Noted, "/dev/shm may grow up to the RAM limit, in which it counts"),
    ("dns dns_opt dns_search domainname", Changed, "a job cannot set up its resolver"),
    ("extra_hosts", Changed, "`container.hosts` names services, and no addresses"),
    ("external_links", Changed, "add the other project's jobs to `container.hosts`"),
    ("hostname container_name", Changed, "it is no plain host name"),
    ("mac_address networks.*", Changed, "a task has the addresses of its machine"),
    ("ulimits.nofile.soft", Noted, "a task has one limit on open files, the hard one"),
    ("ulimits.*", Changed, "a job limits only open files and processes"),
    ("secrets.uid secrets.gid secrets.mode", Changed, "only the task's user can read a secret"),
    ("volumes.volume volumes.consistency volume_driver", Noted, "a kept directory has no options"),
    ("blkio_config storage_opt", Changed, "see `container.io` and `limit.disk`"),
    ("cpuset", Changed, "see `container.own_cpus`"),
    (
        "cpu_count cpu_percent cpu_shares cpu_period cpu_quota cpu_rt_runtime cpu_rt_period",
        Changed,
        "the task's CPU follows from `limit.cpu`",
    ),
    (
        "memswap_limit mem_swappiness oom_kill_disable oom_score_adj cgroup_parent",
        Changed,
        "the borglet manages the task's cgroup",
    ),
    ("deploy.resources.reservations.cpus", Noted, "the master works reservations out from usage"),
    ("stop_signal", Noted, "a job cannot choose the signal that stops it"),
    ("deploy.update_config.delay", Noted, "`run.healthy_seconds` sets the pace of an update"),
    (
        "deploy.update_config.failure_action deploy.update_config.max_failure_ratio \
         deploy.rollback_config",
        Noted,
        "an update that fails stops; `run.give_up_seconds` rolls it back",
    ),
    (
        "deploy.restart_policy.delay deploy.restart_policy.window",
        Noted,
        "the pause before a restart doubles with each failure",
    ),
    ("deploy.endpoint_mode ports.mode", Noted, "a proxy on each machine balances connections"),
    ("ports.name ports.app_protocol", Noted, "ports are named by their numbers"),
    ("labels label_file annotations deploy.labels", Noted, "jobs have no labels"),
    ("logging", Noted, "`borgcfg logs` shows what a task prints"),
    ("tty stdin_open", Noted, "a task has no terminal and no input"),
    ("pull_policy pull_refresh_after", Noted, "a machine pulls the images that it lacks"),
    ("develop attach", Noted, "only Compose's own commands use it"),
];

const USUAL: &[(&str, &[&str])] = &[
    ("privileged read_only init tty stdin_open oom_kill_disable use_api_socket", &["false", "no"]),
    ("stop_signal", &["SIGTERM", "TERM", "15"]),
    ("network_mode", &["host"]),
    ("ipc cgroup", &["private"]),
    ("deploy.endpoint_mode", &["vip"]),
    ("ports.mode", &["ingress"]),
];
