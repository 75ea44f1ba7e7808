//! Wrong studies and options: one line that names file, line and field, before anything is run or written.

use crate::site::Site;

const PACK: &str =
    "run: pack\noptions:\n  trace: cell:cell.yaml\nvary:\n  policy: [best-fit, e-pvm]\n";
const REPLAY: &str = "run: replay\noptions:\n  trace: swf:log.swf\n";

#[test]
fn a_mistake_is_named_by_line_and_field() {
    let site = Site::new("");
    let check = |head: &str, rest: &str, expected: &str| {
        site.write("study.yaml", &format!("{head}{rest}"));
        let (said, complained) = site.ends(2, "run study.yaml --out out");
        assert!(said.is_empty() && complained.lines().count() == 1, "{complained}");
        assert!(
            complained.starts_with(&format!("experiments: study.yaml:{expected}")),
            "{rest}: {complained}"
        );
        assert!(!site.path("out").exists());
    };
    check("", "", "1: the file is empty");
    check("", "- a", "1: expected a study");
    check("", "run: walk", "1: field `run`: unknown variant `walk`");
    check(PACK, "version: 3", "6: field `version`: a study has no version");
    check(
        REPLAY,
        "version: 1",
        "4: field `version`: version 1 is gone: delete this field; the changelog has the options that keep the results",
    );
    check(PACK, "seed: 3", "6: field `seed`: unknown field");
    check(PACK, "seeds: 0", "6: field `seeds`: expected 1 to");
    check(PACK, "seeds: [1, 1]", "6: field `seeds`: a seed is named twice");
    check(PACK, "  seed: [1]", "6: field `vary.seed`: a study names its seeds in `seeds`");
    check(
        PACK,
        "  mashines: [1]",
        "6: field `vary.mashines`: `fauxmaster pack` has no option `mashines`; did you mean `machines`?",
    );
    check(PACK, "  machines: 3", "6: field `vary.machines`: expected a list");
    check(
        PACK,
        "  machines:\n    - 5\n    - many",
        "8: field `vary.machines[1]`: invalid value 'many'",
    );
    check(
        PACK,
        "  machines:\n    - 5\n    - 99",
        "8: field `vary.machines[1]`: --machines, --clone and --start: 99 machines",
    );
    check(PACK, "  machines: [5, 5]", "6: field `vary.machines[1]`: `5` is named twice");
    check(PACK, "  json: [true]", "6: field `vary.json`: `json` is about the output");
    check(PACK, "  lenient: [maybe]", "6: field `vary.lenient[0]`: expected true or false");
    check(
        PACK,
        "  system: { a: { policy: fgd } }",
        "6: field `vary.system.a.policy`: `vary.policy[0]` sets `policy` too",
    );
    check(
        PACK,
        "  system: { a: { usage-ratio: cpu=1,ram=1 } }",
        "6: field `vary.system.a.ram=1`: this is part of a value",
    );
    check(&PACK.replace("e-pvm", "\n    e-pmv"), "", "6: field `vary.policy[1]`: unknown policy");
    check(&PACK.replace("cell.yaml", "none.yaml"), "", "3: field `options.trace`: ");
    check(&PACK.replace("cell.yaml", "${x}"), "", "3: field `options.trace`: `x` is no factor");
    check(PACK, "baseline: { policy: fgd }", "6: field `baseline.policy`: `fgd` is no level");
    check(PACK, "exclude: [{ policy: [best-fit, e-pvm] }]", "6: field `exclude`: nothing is left");
    check(
        PACK,
        "metrics: [stranding]",
        "6: field `metrics[0]`: \"stranding\": write stranding.cpu|ram",
    );
    check(
        REPLAY,
        "  warm-up: 1h\n  drain: false",
        "4: field `options.warm-up`: --warm-up 1h leaves out all",
    );
    check(
        REPLAY,
        "  warm-up: 10m\n  until: 5m\nvary: { policy: [e-pvm] }",
        "4: field `options.warm-up`: --warm-up",
    );
    check(
        REPLAY,
        "  drain: true\n  commit: incremental\n  schedulers: 2",
        "5: field `options.commit`: --commit incremental: the gangs",
    );
    check(
        REPLAY,
        "  offered-load: [0.5, 0.6]",
        "4: field `options.offered-load`: expected one value",
    );
    let figure = |fields: &str, expected: &str| {
        check(
            PACK,
            &format!("figures:\n  - {{ {fields} }}"),
            &format!("7: field `figures[0]{expected}"),
        )
    };
    figure("name: ../f, x: policy, metric: task_count", ".name`: a name is that of files");
    figure("name: results, x: policy, metric: task_count", ".name`: another file");
    figure("name: f, metric: task_count", ".x`: this kind of figure needs a factor");
    figure(
        "name: f, x: policy, metric: cpu_limit.prod",
        ".metric`: `cpu_limit.prod` is a distribution",
    );
    figure(
        "name: f, x: policy, metric: [task_count, stranding.cpu]",
        ".metric`: these metrics have different units",
    );
    figure("name: f, x: policy, metric: task_count, log: x", ".log`: ");
    figure(
        "name: f, x: policy, metric: task_count, statistic: p90, error: ci",
        ".error`: only a mean",
    );
    figure("name: f, kind: rank, metric: task_count", ".reference`: each mark needs");
}

#[test]
fn options_are_honoured_or_refused_and_no_file_is_lost() {
    let site = Site::new(PACK);
    std::fs::create_dir(site.path("mine")).unwrap();
    site.write("mine/plan.json", r#"{ "my": "plan" }"#);
    for (options, expected) in [
        ("--out out --detach", "need --on slurm"),
        ("--out out -- --time=1", "need --on slurm"),
        ("--out out --bundle 2", "--bundle needs"),
        ("--out out --quick", "--quick needs this field"),
        ("--out out --on slurm -- --array=1-2", "makes its own job arrays"),
        ("--out .", "holds no study"),
        ("--out study.yaml", "is not a folder"),
        ("--out mine", "holds no study"),
    ] {
        let complained = site.ends(2, &format!("run study.yaml {options}")).1;
        assert!(
            complained.contains(expected) && !site.path("out").exists(),
            "{options}: {complained}"
        );
    }
    site.run("run study.yaml --out out");
    site.write("out/study.yaml", &format!("{PACK}seeds: 6"));
    assert!(site.ends(2, "run study.yaml --out out").1.contains("was edited"));
    assert!(site.run("run out/study.yaml --out out").contains("12 runs, 10 of them"));

    site.write("out/paper.tex", "mine");
    site.write("out/summary.tex", "edited");
    site.write("study.yaml", &format!("{PACK}tables: [{{ name: paper, metric: task_count }}]"));
    assert_eq!(site.ends(0, "run study.yaml --out out").1.matches("is kept as").count(), 2);
    assert_eq!(
        [site.read("out/paper.tex.~1~"), site.read("out/summary.tex.~1~")],
        ["mine", "edited"]
    );

    let other = std::fs::File::open(site.path("out")).unwrap();
    other.lock().unwrap();
    for line in ["run study.yaml --out out", "gather out"] {
        assert!(site.ends(2, line).1.contains("another process"));
    }

    site.write("study.yaml", &format!("{PACK}quick: {{ options: {{ policy: fgd }} }}"));
    let complained = site.ends(2, "run study.yaml --out new --quick").1;
    assert!(complained.contains("study.yaml:6: field `quick.options.policy`"), "{complained}");
}
