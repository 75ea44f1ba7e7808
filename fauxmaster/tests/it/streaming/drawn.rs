//! Small random traces, and options for them.

use std::fmt::Write;
use std::fs;
use std::path::Path;

const SECOND: u64 = 1_000_000;

/// The time at which Google's tables begin.
const BEGIN: u64 = 600 * SECOND;

pub(super) struct Dice(pub(super) u64);

impl Dice {
    pub(super) fn below(&mut self, bound: u64) -> u64 {
        self.0 = scheduler::mix(self.0);
        self.0 % bound
    }

    fn one_in(&mut self, count: u64) -> bool {
        self.below(count) == 0
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[usize::try_from(self.below(choices.len() as u64)).unwrap()]
    }

    /// Returns each of these options with a chance of one in `count`.
    fn some_of(&mut self, count: u64, options: &[&str]) -> String {
        options
            .iter()
            .filter(|_| self.one_in(count))
            .fold(String::new(), |all, option| all + " " + option)
    }

    /// Returns the options that any trace takes.
    fn options(&mut self) -> String {
        let policy = self.pick(&[
            "borg-hybrid",
            "best-fit",
            "kube-1.34",
            "shape-fit-2",
            "least-loss",
            "random-fit",
            "nomad-spread",
            "load-aware",
            "best-fit+optimizer --budget 20",
        ]);
        let others = [
            "--load 1.7",
            "--never-ran offer",
            "--children open",
            "--cells 2",
            "--spread-services --racks 2",
            "--machine-mtbf 5h",
            "--pass-every 30s",
            "--rules master",
            "--migrate",
            "--drain",
            "--usage model",
            "--reclaim medium",
            "--band-ratio batch:cpu=0.5,ram=0.8",
            "--check-invariants",
            "--schedulers 2 --decision-time job=5s,task=1s",
            "--grace-period 30s",
            "--after-eviction restart --checkpoint-interval 10m",
            "--average-until arrivals",
            "--back-off",
        ];
        let window = self.pick(&[
            "",
            "",
            "",
            "--from begin+1h",
            "--from begin+40m --for 2h",
            "--for 3h",
            "--until 3h",
        ]);
        format!(
            "--policy {policy} --seed {} --warm-up 5m {window}{}",
            self.below(100),
            self.some_of(12, &others)
        )
    }

    fn queue(&mut self) -> String {
        let queues =
            ["fcfs", "easy", "conservative", "srtf", "tiresias", "drf", "fair-share", "slurm"];
        if self.one_in(2) { format!("--queue {}", self.pick(&queues)) } else { String::new() }
    }

    /// Sometimes writes a table of usage for most of these jobs, and returns its option.
    fn usage_table(&mut self, names: impl Iterator<Item = String>, folder: &Path) -> String {
        if !self.one_in(3) {
            return String::new();
        }
        let mut table = "id,time,cpu,ram\n".to_owned();
        for name in names {
            for step in 0..self.below(6) {
                let [time, cpu, ram] =
                    [3000 * step + self.below(3000), self.below(30), 1 + self.below(4)];
                writeln!(table, "{name},{time},{}.{},{ram}Gi", cpu / 10, cpu % 10).unwrap();
            }
        }
        let clock = if table.len().is_multiple_of(3) { "trace" } else { "progress" };
        fs::write(folder.join("usage.csv"), table).unwrap();
        format!(" --usage {}/usage.csv --usage-clock {clock}", folder.display())
    }

    /// Returns the options that name a trace or a part of it.
    fn whole_or_part(&mut self, trace: &str) -> String {
        if self.one_in(6) {
            format!("--trace part:3,seed={}:{trace}", self.below(9))
        } else {
            format!("--trace {trace}")
        }
    }
}

/// Writes a job table that is not in the order of time. Returns the options of a replay.
pub(super) fn job_table(dice: &mut Dice, folder: &Path) -> String {
    let [has_gangs, has_gpus, has_starts, are_alike] = [2, 4, 2, 5].map(|count| dice.one_in(count));
    let mut table = "id,submit,start,duration,requested,cpu,ram,gpu,tasks,gang,priority,after,service,user,account\n".to_owned();
    for job in 0..40 {
        let submit = 60 * dice.below(300);
        let start = if dice.one_in(15) {
            String::new()
        } else {
            (submit + u64::from(has_starts) * dice.below(500)).to_string()
        };
        let duration =
            if dice.one_in(15) { String::new() } else { (60 * dice.below(60)).to_string() };
        // With a single job that differs, most stretches have only equal tasks.
        let is_plain = are_alike && job != 20;
        let [cpu, ram] = if is_plain { [1, 1] } else { [1 + dice.below(4), 1 + dice.below(6)] };
        let priority = if is_plain { 100 } else { dice.pick(&[0, 100, 110, 200]) };
        let gpu = u64::from(has_gpus && !is_plain && dice.one_in(12));
        let after =
            if job > 0 && dice.one_in(5) { format!("j{}", dice.below(job)) } else { String::new() };
        let service = if !has_starts && after.is_empty() && dice.one_in(6) {
            dice.pick(&["web", "db"])
        } else {
            ""
        };
        let is_gang = has_gangs && service.is_empty() && dice.one_in(2);
        let [requested, tasks, user, account] =
            [3000 + dice.below(2000), dice.pick(&[1, 1, 2, 3, 12]), dice.below(4), dice.below(2)];
        let requested = if job == 30 && !has_gangs { String::new() } else { requested.to_string() };
        writeln!(
            table,
            "j{job},{submit},{start},{duration},{requested},{cpu},{ram}Gi,{gpu},{tasks},{is_gang},{priority},{after},{service},u{user},a{account}"
        )
        .unwrap();
    }
    fs::write(folder.join("jobs.csv"), table).unwrap();
    let trace = dice.whole_or_part(&format!("jobs:{}/jobs.csv", folder.display()));
    let terms = dice.pick(&[
        "",
        "",
        ",price=1.1,idle=90W,peak=310W",
        ",price=1.1,max=9,boot=60s --autoscaler karpenter-style",
        ",price=1.1,max=9,boot=60s --autoscaler wait-then-rent",
    ]);
    let trace = format!("{trace} --cluster 4:cpu=12,ram=24Gi,gpu={}{terms}", u8::from(has_gpus));
    if has_starts && dice.one_in(5) {
        return format!("{trace} --recorded");
    }
    let own = dice.some_of(
        8,
        &[
            "--offered-load 0.8",
            "--draw-priorities production=30%,batch=70%",
            "--start-delay 20s",
            "--cpu-contention",
        ],
    );
    let options = dice.options();
    let names = (0..40).map(|job| format!("j{job}")).chain(["web".to_owned()]);
    let usage =
        if options.contains("--usage") { String::new() } else { dice.usage_table(names, folder) };
    format!("{trace} {options} {}{own}{usage}", dice.queue())
}

/// Writes a table of jobs that do not depend on each other. Returns the options of a replay.
pub(super) fn plain_table(dice: &mut Dice, folder: &Path) -> String {
    let mut table = "id,submit,start,end,cpu,ram,gpu,tasks,priority\n".to_owned();
    for job in 0..40 {
        let submit = 60 * dice.below(300);
        let start = submit + dice.below(500);
        let times = [start, start + 60 * dice.below(60)];
        let [start, end] =
            times.map(|time| if dice.one_in(8) { String::new() } else { time.to_string() });
        let [cpu, ram, gpu] = [1 + dice.below(4), 1 + dice.below(6), dice.below(2)];
        let [tasks, priority] = [dice.pick(&[1, 1, 2, 12]), dice.pick(&[0, 100, 200])];
        writeln!(table, "j{job},{submit},{start},{end},{cpu},{ram}Gi,{gpu},{tasks},{priority}")
            .unwrap();
    }
    fs::write(folder.join("jobs.csv"), table).unwrap();
    let trace = dice.whole_or_part(&format!("jobs:{}/jobs.csv", folder.display()));
    let own = dice.some_of(3, &["--offered-load 0.8", "--accounting reclaimed"]);
    format!("{trace} --cluster 4:cpu=12,ram=24Gi,gpu=4 {}{own}", dice.options())
}

/// Writes Alibaba's tables of 2017, in which the batch tasks of a job are far apart. Returns the options of a replay.
pub(super) fn alibaba_2017_tables(dice: &mut Dice, folder: &Path) -> String {
    let joins = [0, 0, 0, dice.pick(&[0, 4000])];
    let machines =
        (1..).zip(joins).map(|(machine, time)| format!("{time},{machine},add,,16,0.5,1\n"));
    fs::write(folder.join("server_event.csv"), String::from_iter(machines)).unwrap();
    let mut table = String::new();
    for task in 1..=40 {
        let job = 1 + dice.below(15);
        let created = 1000 * job + dice.below(1500);
        let ended = if dice.one_in(10) { 0 } else { created + 60 * dice.below(40) };
        let status = dice.pick(&["Terminated", "Terminated", "Failed", "Running", "Waiting"]);
        let [count, cpu] = [dice.pick(&[1, 2, 12]), dice.pick(&[50, 200, 400])];
        writeln!(table, "{created},{ended},{job},{task},{count},{status},{cpu},0.01").unwrap();
    }
    fs::write(folder.join("batch_task.csv"), table).unwrap();
    let trace = dice.whole_or_part(&format!("alibaba-2017:{}", folder.display()));
    format!("{trace} --lenient {} {}", dice.options(), dice.queue())
}

/// Writes a log in the Standard Workload Format. Returns the options of a replay.
pub(super) fn swf_log(dice: &mut Dice, folder: &Path) -> String {
    let (mut log, mut submit) = ("; MaxProcs: 32\n; MaxNodes: 4\n".to_owned(), 0);
    for job in 1..=40 {
        submit += 60 * dice.below(14);
        let [wait, width, user] = [dice.below(900), dice.pick(&[1, 2, 4, 10, 20]), dice.below(4)];
        let (run, status) = if dice.one_in(12) {
            ("-1".to_owned(), dice.pick(&[1, 5]))
        } else {
            ((60 * dice.below(50)).to_string(), 1)
        };
        let follows = if job > 3 && dice.one_in(6) {
            format!("{} 0", job - 1 - dice.below(3))
        } else {
            "-1 -1".to_owned()
        };
        writeln!(log, "{job} {submit} {wait} {run} {width} -1 -1 {width} 3600 -1 {status} {user} 1 1 1 1 {follows}").unwrap();
    }
    fs::write(folder.join("log.swf"), log).unwrap();
    let trace = format!(
        "--trace swf:{}/log.swf{}",
        folder.display(),
        dice.some_of(2, &["--per-processor"])
    );
    if dice.one_in(6) {
        return format!("{trace} --recorded");
    }
    format!(
        "{trace} {} {}{}",
        dice.options(),
        dice.queue(),
        dice.some_of(4, &["--offered-load 0.9"])
    )
}

/// The rows of Google's tables, each with its time.
#[derive(Default)]
struct Tables {
    jobs: Vec<(u64, String)>,
    tasks: Vec<(u64, String)>,
    usage: Vec<(u64, String)>,
}

/// What the tasks of a job have in common.
struct Job {
    id: u64,
    user: u64,
    priority: u64,
    submit_us: u64,
    /// When its tasks are killed, unless they have ended.
    kill_us: Option<u64>,
}

impl Tables {
    /// Adds the life of a task, and returns when it ends.
    fn add_task(&mut self, dice: &mut Dice, job: &Job, index: u64) -> u64 {
        let Job { id, user, priority, .. } = *job;
        let mut size = 0.05 * (1 + dice.below(4)) as f64;
        let mut add = |time_us: u64, kind: u8, machine: &str, size: f64| {
            let is_early = job.kill_us.is_none_or(|kill_us| time_us < kill_us || kind == 5);
            let row = format!(
                "{time_us},,{id},{index},{machine},{kind},u{user},0,{priority},{size:.2},{size:.2},0,0"
            );
            self.tasks.extend(is_early.then_some((time_us, row)));
        };
        let mut now_us = job.submit_us;
        add(now_us, 0, "", size);
        while !dice.one_in(12) {
            // Machine 9 is not in the cell.
            let machine = if dice.one_in(60) { 9 } else { 1 + dice.below(4) }.to_string();
            now_us += u64::from(now_us > 0) * dice.below(3) * 10 * SECOND;
            add(now_us, 1, &machine, size);
            let start_us = now_us.max(BEGIN);
            now_us = start_us + (1 + dice.below(40)) * 60 * SECOND;
            for window in
                (start_us / (300 * SECOND)..now_us / (300 * SECOND)).filter(|window| window % 5 > 0)
            {
                let (from_us, used) =
                    (window * 300 * SECOND, size * (1 + dice.below(9)) as f64 / 8.0);
                let row = format!(
                    "{from_us},{},{id},{index},{machine},{used:.4},{:.4}{}",
                    from_us + 300 * SECOND,
                    used / 2.0,
                    ",0".repeat(13)
                );
                self.usage.push((from_us, row));
            }
            if dice.one_in(8) {
                size += 0.05;
                add(start_us + 30 * SECOND, 8, &machine, size);
            }
            let end = dice.pick(&[4, 4, 4, 4, 2, 3]);
            add(now_us, end, &machine, size);
            if end == 4 && job.kill_us.is_none_or(|kill_us| now_us < kill_us) {
                return now_us;
            }
            now_us += 1;
            add(now_us, 0, "", size);
        }
        job.kill_us.into_iter().for_each(|kill_us| add(kill_us, 5, "", size));
        now_us
    }
}

/// Writes Google's tables of 2011, with controllers, machines that leave, and usage. Returns the options of a replay.
pub(super) fn google_tables(dice: &mut Dice, folder: &Path) -> String {
    let mut tables = Tables::default();
    for number in 0..24 {
        let submit_us = if number < 3 { 0 } else { BEGIN + (1 + dice.below(280)) * 60 * SECOND };
        let kill_us = dice.one_in(4).then(|| BEGIN + submit_us + dice.below(5000) * SECOND);
        // Ids do not follow the order of arrival.
        let job = Job {
            id: 100 * dice.below(50) + 2 * number,
            user: dice.below(5),
            priority: dice.pick(&[0, 2, 4, 9]),
            submit_us,
            kill_us,
        };
        let ends_us: Vec<u64> =
            (0..dice.pick(&[1, 1, 2, 5])).map(|index| tables.add_task(dice, &job, index)).collect();
        let name = dice.below(3);
        let job_row = |id: u64, time_us: u64, kind: u8| {
            (time_us, format!("{time_us},,{id},{kind},u{},0,j{id},n{name}", job.user))
        };
        tables.jobs.push(job_row(job.id, submit_us, 0));
        if let ([end_us], None) = (&ends_us[..], kill_us) {
            let child = Job {
                id: job.id + 1,
                submit_us: submit_us.max(BEGIN) + 40 * SECOND,
                kill_us: Some(end_us + 1000),
                ..job
            };
            if child.submit_us < *end_us {
                (0..2).for_each(|index| _ = tables.add_task(dice, &child, index));
                tables.jobs.extend([
                    job_row(job.id, *end_us, 4),
                    job_row(child.id, child.submit_us, 0),
                    job_row(child.id, end_us + 1000, 5),
                ]);
            }
        }
    }

    let mut machines: Vec<(u64, String)> =
        (1..=4).map(|machine| (0, format!("0,{machine},0,p,1,1"))).collect();
    let leaves_us = BEGIN + dice.below(9000) * SECOND;
    let changes = [
        (leaves_us, 2, 1, 1.0),
        (leaves_us + 3000 * SECOND, 2, 0, 1.0),
        (2 * leaves_us, 3, 2, 0.5),
    ];
    machines.extend(changes.map(|(time_us, machine, kind, size)| {
        (time_us, format!("{time_us},{machine},{kind},p,{size},{size}"))
    }));
    for (name, mut rows) in [
        ("machine_events", machines),
        ("job_events", tables.jobs),
        ("task_events", tables.tasks),
        ("task_usage", tables.usage),
    ] {
        rows.sort_by_key(|&(time_us, _)| time_us);
        fs::create_dir(folder.join(name)).unwrap();
        let text = rows.into_iter().fold(String::new(), |text, (_, row)| text + &row + "\n");
        fs::write(folder.join(name).join("part-00000-of-00001.csv"), text).unwrap();
    }

    let trace = dice.whole_or_part(&format!("google-2011:{}", folder.display()));
    if dice.one_in(6) {
        return format!("{trace} --lenient --recorded");
    }
    let own = dice
        .some_of(4, &["--start empty --offered-load 0.7", "--machines-fail 2", "--cpu-contention"]);
    let usage = match dice.one_in(3) {
        true => String::new(),
        false => dice.usage_table((1..700).map(|job| job.to_string()), folder),
    };
    format!("{trace} --lenient {}{own}{usage}", dice.options().replace(" --usage model", ""))
}

/// Writes Google's tables of 2019, with parents, dependencies and usage, in no order. Returns the options of a replay.
pub(super) fn google_2019_tables(dice: &mut Dice, folder: &Path) -> String {
    let (mut tables, mut collections) = (Tables::default(), String::new());
    let has_initial_tasks = dice.one_in(2);
    for id in 1..=24 {
        let submit_us = if id < 3 && has_initial_tasks {
            0
        } else {
            BEGIN + (1 + dice.below(280)) * 60 * SECOND
        };
        let kill_us = dice.one_in(4).then(|| BEGIN + submit_us + dice.below(5000) * SECOND);
        let job = Job {
            id,
            user: dice.below(5),
            priority: dice.pick(&[0, 100, 110, 200]),
            submit_us,
            kill_us,
        };
        (0..dice.pick(&[1, 1, 2, 5])).for_each(|index| _ = tables.add_task(dice, &job, index));
        let relative = 1 + dice.below(id);
        let relation = match dice.below(8) {
            0 if relative < id => format!(r#","parent_collection_id":{relative}"#),
            1 if relative < id => format!(r#","start_after_collection_ids":[{relative}]"#),
            _ => String::new(),
        };
        let (user, name) = (job.user, dice.below(3));
        writeln!(collections, r#"{{"collection_id":{id},"user":"u{user}","collection_logical_name":"n{name}"{relation}}}"#).unwrap();
    }
    fs::write(folder.join("collection_events.json"), collections).unwrap();

    let mut files = [const { String::new() }; 3];
    for (_, row) in &tables.tasks {
        let [time, _, job, index, machine, kind, _, _, priority, size, ..] =
            row.split(',').collect::<Vec<_>>()[..]
        else {
            continue;
        };
        let kind = [0, 3, 4, 5, 6, 7, 8, 9, 10][kind.parse::<usize>().unwrap()];
        let machine =
            if machine.is_empty() { String::new() } else { format!(r#""machine_id":{machine},"#) };
        let request = format!(r#""resource_request":{{"cpus":{size},"memory":{size}}}"#);
        let file = &mut files[dice.pick(&[0, 1, 2])];
        writeln!(file, r#"{{"time":{time},"type":{kind},"collection_id":{job},"instance_index":{index},{machine}"priority":{priority},{request}}}"#).unwrap();
    }
    for (number, text) in files.iter().enumerate() {
        fs::write(folder.join(format!("instance_events-{number}.json")), text).unwrap();
    }

    let mut usage = String::new();
    for (_, row) in &tables.usage {
        let [from, _, job, index, _, cpu, ram, ..] = row.split(',').collect::<Vec<_>>()[..] else {
            continue;
        };
        let used = format!(r#""average_usage":{{"cpus":{cpu},"memory":{ram}}}"#);
        writeln!(
            usage,
            r#"{{"start_time":{from},"collection_id":{job},"instance_index":{index},{used}}}"#
        )
        .unwrap();
    }
    fs::write(folder.join("instance_usage.json"), usage).unwrap();
    let machine = |id| {
        format!(r#"{{"time":0,"machine_id":{id},"type":1,"capacity":{{"cpus":1,"memory":1}}}}"#)
            + "\n"
    };
    fs::write(folder.join("machine_events.json"), (1..=4).map(machine).collect::<String>())
        .unwrap();

    let trace = dice.whole_or_part(&format!("google-2019:{}", folder.display()));
    let options = if dice.one_in(6) { "--recorded".to_owned() } else { dice.options() };
    format!("{trace} {options}")
}
