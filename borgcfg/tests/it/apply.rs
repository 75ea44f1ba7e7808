//! Files as the cell's wanted state: `apply`, `diff` and `wait`.

use crate::cell::Cell;

const WEB: &str = "name: web\npriority: 50\ncount: 2\nlimit: {cpu: 1, ram: 64MiB}\n\
                   run: {command: [serve], restart: always}\n";

/// The same with its fields in another order, another unit, and a default written out.
const SAME: &str = "run: {restart: always, command: [serve], grace_seconds: 10}\npriority: 50\n\
                    limit: {ram: 64MiB, cpu: 1000m}\ncount: 2\nname: web\n";

#[test]
fn files_are_applied_once_and_only_where_they_differ() {
    let cell = Cell::alone().with_machines(2);
    let file = |name: &str, text: &str| cell.file(name, text);
    let web = file("web.yaml", WEB);
    // The folder also holds the cell's data, which is no job.
    let folder = web.strip_suffix("/web.yaml").unwrap();
    let after =
        "name: after\npriority: 50\nlimit: {cpu: 1}\nrun: {command: [go], start_after: [web]}\n";
    file("after.yaml", after);
    assert_eq!(cell.borgcfg(&["diff", folder]).out(), "web: new, 2 tasks\nafter: new, 1 task\n");
    let said = cell.borgcfg(&["apply", folder]).out();
    assert!(
        said.starts_with("web: submitted as job ") && said.contains("\nafter: submitted"),
        "{said}"
    );

    file("web.yaml", SAME);
    let again = cell.borgcfg(&["apply", folder]).out();
    assert_eq!(again, "web: nothing to do\nafter: nothing to do\n");
    assert_eq!(cell.borgcfg(&["apply", folder, "--json"]).json(), serde_json::json!([]));
    assert_eq!(cell.borgcfg(&["diff", &web, "--exit-code"]).code, Some(0));
    assert_eq!(cell.borgcfg(&["status", "web", "--json"]).json()["job"]["version"], 1);

    file("web.yaml", &WEB.replace("count: 2", "count: 3").replace("cpu: 1,", "cpu: 0.5,"));
    let diff = cell.borgcfg(&["diff", folder, "--exit-code"]);
    let lines = "web: count: 2 → 3\nweb: limit.cpu: \"1000m\" → \"500m\"\nafter: the same\n";
    assert_eq!((diff.code, diff.out.as_str()), (Some(3), lines), "{diff:?}");
    let said = cell.borgcfg(&["apply", folder]);
    assert_eq!(said.out(), "after: nothing to do\nweb: updated to version 2\n");

    // The cell would refuse one of several, so none is applied.
    let bad = WEB.replace("priority: 50", "priority: 200");
    file("web.yaml", &format!("{}---\n{bad}", WEB.replace("web", "first")));
    let refused = cell.borgcfg(&["apply", folder]);
    assert_eq!(refused.code, Some(2), "{refused:?}");
    let is_told = refused.out.is_empty() && refused.err.contains("job web: field");
    assert!(is_told, "{refused:?}");

    cell.borgcfg(&["status", "first"]).failure(1);

    let twice = cell.borgcfg(&["apply", &web, &file("x.yaml", WEB)]).failure(2);
    assert!(twice.contains("x.yaml:1: job web: it is also at "), "{twice}");
    let empty = cell.borgcfg(&["apply", "/proc/self/fdinfo"]).failure(2);
    assert!(empty.contains("the folder has no job file"), "{empty}");
}

#[test]
fn waiting_ends_when_it_has_become_pointless() {
    let cell = Cell::alone().with_machines(1);
    cell.borgcfg(&["submit", &cell.file("web.yaml", WEB)]).out();
    cell.borgcfg(&["wait", "web"]).out();
    cell.borgcfg(&["wait", "web", "--for", "updated"]).out();
    let never = cell.borgcfg(&["wait", "web", "--for", "finished"]).failure(1);
    assert!(never.contains("never finishes"), "{never}");
    let late = cell.borgcfg(&["wait", "web", "--for", "gone", "--within", "1ms"]).failure(1);
    assert!(late.contains("web: after 1ms 2 of 2 tasks run"), "{late}");
    let unknown = cell.borgcfg(&["wait", "wbe"]).failure(1);
    assert!(unknown.contains("did you mean \"web\"?"), "{unknown}");
    let absent = cell.borgcfg(&["wait", "db", "--appear", "--within", "1ms"]).failure(1);
    assert!(absent.contains("db: after 1ms not submitted yet"), "{absent}");
    cell.borgcfg(&["wait", "db", "--for", "gone"]).out();
    cell.borgcfg(&["kill", "web", "--wait"]).out();
    let killed = cell.borgcfg(&["wait", "web"]).failure(1);
    assert!(killed.contains("job web was killed"), "{killed}");
    cell.borgcfg(&["wait", "web", "--for", "gone"]).out();
}

#[test]
fn a_plan_says_what_would_happen_and_is_applied_only_to_the_jobs_that_it_met() {
    let cell = Cell::alone().with_machines(2);
    let (web, saved) = (cell.file("web.yaml", WEB), cell.file("saved.plan", ""));
    let over_input = cell.borgcfg(&["apply", &web, "--plan", "--out", &web]).failure(2);
    assert!(over_input.contains("would replace the input"), "{over_input}");
    assert_eq!(
        cell.borgcfg(&["apply", &web, "--plan", "--out", &saved]).out(),
        "web: new, 2 tasks\n"
    );
    cell.borgcfg(&["apply", "--from-plan", &saved, "--wait"]).out();
    let twice = cell.borgcfg(&["apply", "--from-plan", &saved]).failure(1);
    assert!(twice.contains("job web has changed"), "{twice}");

    cell.file("web.yaml", &WEB.replace("cpu: 1,", "cpu: 999,"));
    let plan = cell.borgcfg(&["apply", &web, "--plan", "--out", &saved, "--exit-code"]);
    let effects = "web: restarts 2 tasks, 1 at a time\nweb: finds no room for 2 tasks\n";
    assert!(plan.code == Some(3) && plan.out.ends_with(effects), "{plan:?}");
    cell.borgcfg(&["update", &cell.file("web.yaml", &WEB.replace("50", "60"))]).out();
    let late = cell.borgcfg(&["apply", "--from-plan", &saved]).failure(1);
    assert!(late.contains("its last update is by "), "{late}");
    cell.borgcfg(&["apply", "--from-plan", &web]).failure(2);

    cell.borgcfg(&["update", "--undo", "web", "--to", "1"]).out();
    let history = cell.borgcfg(&["history", "web"]).out();
    assert!(
        history.contains("\nversion 3, ") && history.ends_with("  priority: 60 → 50\n"),
        "{history}"
    );
}

#[test]
fn pruning_kills_what_the_files_lack_but_never_a_whole_group_by_mistake() {
    let cell = Cell::alone().with_machines(1);
    let [a, b, c] =
        ["a", "b", "c"].map(|it| cell.file(&format!("{it}.yaml"), &WEB.replace("web", it)));
    cell.borgcfg(&["apply", &a, &b, "--group", "shop"]).out();
    cell.borgcfg(&["apply", &c]).out();
    let named = cell.borgcfg(&["apply", &a, "--group", "shop"]);
    assert!(named.err.contains("b: is in the group and in no file"), "{named:?}");
    let all = cell.borgcfg(&["apply", &c, "--group", "shop", "--prune"]).failure(1);
    assert!(all.contains("(a, b); `--yes 2`"), "{all}");
    let pruned = cell.borgcfg(&["apply", &a, "--group", "shop", "--prune"]).out();
    assert_eq!(pruned, "b: killed, because no file has it\na: nothing to do\n");
    cell.borgcfg(&["wait", "b", "--for", "gone"]).out();
}

#[test]
fn the_count_of_a_scaled_job_is_left_to_the_autoscaler() {
    let cell = Cell::alone().with_machines(1);
    let web = cell.file("web.yaml", &WEB.replace("count: 2", "scale: {min: 2, max: 20, cpu: 50%}"));
    cell.borgcfg(&["apply", &web]).out();
    cell.borgcfg(&["scale", "web", "12"]).out();
    assert_eq!(cell.borgcfg(&["apply", &web]).out(), "web: nothing to do\n");
    assert!(cell.borgcfg(&["status", "web"]).out().contains("the autoscaler sets its count"));
    assert!(cell.borgcfg(&["why-scale", "web"]).out().starts_with("web has 12 tasks"));
    assert!(cell.borgcfg(&["events"]).out().contains("web scaled from 2 to 12 tasks"));
}

#[test]
fn wrong_services_and_targets_are_named_by_file_line_and_field() {
    let cell = Cell::alone().with_machines(1);
    let twice = format!(
        "---\n{}container: {{ports: {{a: 0}}}}\nservice: {{name: web}}",
        WEB.replace("web", "b")
    );
    let cases = [
        ("service: {name: Web_2}", "service.name"),
        ("service: {ports: {http: 70000}}", "service.ports.http"),
        ("service: {public: {http: 22}}", "service.public.http"),
        ("scale: {min: 3, max: 2, cpu: 60%}", "scale.min"),
        ("scale: {max: 2, cpu: lots%}", "scale.cpu"),
        ("scale: {max: 2, metric: 5}", "scale.metric"),
        ("scale: {max: 2, cpu: 60%}\nauto: limits", "scale.cpu"),
        (&twice, "service.name"),
    ];
    for (more, field) in cases {
        let file =
            cell.file("bad.yaml", &format!("{WEB}container: {{ports: {{http: 0}}}}\n{more}\n"));
        let said = cell.borgcfg(&["apply", &file]).failure(2);
        assert!(said.contains("bad.yaml:") && said.contains(&format!("`{field}`")), "{said}");
    }
    cell.borgcfg(&["status", "web"]).failure(1);
}

#[test]
fn an_import_writes_nothing_impossible_and_replaces_no_edited_file() {
    let cell = Cell::alone();
    let file = cell.file(
        "compose.yaml",
        "name: shop\nservices:\n  db:\n    image: db\n    volumes: [/srv/data:/data:ro]\n",
    );
    let out = file.replace("compose.yaml", "jobs");
    let import = |more: &[&str]| {
        cell.borgcfg(
            &[&["import", "compose", &file, "--out", &out, "--ram", "1GiB"], more].concat(),
        )
    };
    let said = import(&[]).failure(2);
    assert!(said.contains("compose.yaml:5: services.db.volumes"), "{said}");
    assert!(!std::path::Path::new(&out).exists());
    assert!(import(&["--drop-volumes"]).out().contains("wrote 1 job file"));
    cell.file("jobs/shop-db.yaml", WEB);
    assert!(import(&["--drop-volumes"]).failure(1).contains("--force"));

    let input = cell.file("jobs/shop-db.yaml", "name: shop\nservices:\n  db:\n    image: db\n");
    let forced = ["import", "compose", &input, "--out", &out, "--ram", "1GiB", "--force"];
    assert!(cell.borgcfg(&forced).failure(2).contains("would replace the input"));
}

#[test]
fn a_bad_service_or_scale_is_named_by_the_line_of_its_field_and_changes_nothing() {
    let cell = Cell::alone();
    let job = "priority: 50\nlimit: {ram: 64MiB}\ncontainer: {ports: {http: 0}}\n";
    let good = format!("name: a\n{job}service: {{name: front}}\n");
    let cases = [
        ("service:\n  headless: true\n  name: No_Label", "13: job b: field `service.name`"),
        ("scale:\n  max: 2\n  ram: 60%\n  min: 5", "14: job b: field `scale.min`"),
        ("scale:\n  max: 2\n  metric: 100", "13: job b: field `scale.metric`"),
        // Only the cell can tell that a name is taken.
        ("service:\n  headless: true\n  name: front", "13: job b: field `service.name`"),
    ];
    for (fields, expected) in cases {
        let file = cell.file("jobs.yaml", &format!("{good}---\nname: b\n{job}{fields}\n"));
        let said = cell.borgcfg(&["apply", &file]).failure(2);
        assert!(said.contains(&format!("jobs.yaml:{expected}")), "{said}");
    }
    assert_eq!(cell.borgcfg(&["diff", &cell.file("a.yaml", &good)]).out(), "a: new, 1 task\n");
}
