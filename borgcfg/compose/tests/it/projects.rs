//! Whole projects of the kinds that people have.

use compose::Level::{Changed, Impossible, Noted};
use compose::{Imported, Options, import};
use serde_json::{Value, json};

use crate::{SAMPLES, file, job, names, options, sample, says};

fn project(name: &str) -> Imported {
    import(&options(sample(name))).unwrap()
}

#[test]
fn a_shop_keeps_its_names_data_and_check() {
    let shop = project("shop");
    let (comments, db) = shop.jobs[1].text.split_once("\n\n").unwrap();
    let expected = r#"name: p-db
group: p
priority: 200
limit:
  cpu: 1
  ram: 1GiB
run:
  restart: never
  drain_seconds: 5
container:
  image: postgres:17
  secrets:
    password:
      from: /etc/cell-secrets/ann/p-password
  env:
    POSTGRES_PASSWORD_FILE: /secrets/password
  ports:
    tcp-5432: 5432
  hosts:
    cache: p-cache
    db: p-db
    web: p-web
  kept:
    data: 1GiB
  kept_at:
    data: /var/lib/postgresql/data
  health:
    ready:
      command: [/bin/sh, "-c", "pg_isready -U shop"]
      timeout_ms: 30000
      failures_max: 5
"#;
    assert_eq!(db, expected);
    assert!(
        comments.contains("# changed: tests/files/shop/compose.yaml:21: services.db.secrets[0]")
    );
    let web = job(&shop, "web");
    assert_eq!(web["container"]["arguments"], json!(["serve", "--title", "The shop"]));
    assert_eq!(web["service"]["public"], json!({"tcp-8000": 8080}));
    says(&shop, Noted, "web.deploy.replicas", "2 replicas need 2 machines");
    says(&shop, Changed, "web.depends_on.db", "try again");
    says(&shop, Noted, "cache", "port 6379");
    says(&shop, Noted, "web.environment.DATABASE_URL", "password");
    assert!(!serde_json::to_string(&shop.findings).unwrap().contains("swordfish"));
}

#[test]
fn a_migration_comes_and_finishes_first() {
    let imported = project("migration");
    assert_eq!(names(&imported), "p-migrate p-app");
    assert_eq!(job(&imported, "app")["run"]["start_after"], json!(["p-migrate"]));
    let run = &job(&imported, "migrate")["run"];
    assert_eq!(run["command"], json!(["python", "manage.py", "migrate"]));
    // The first run and three restarts.
    assert_eq!(json!([run["restart"], run["failures_max"]]), json!(["on-failure", 4]));
}

#[test]
fn an_override_joins_replaces_and_resets() {
    let mut options = options(sample("override"));
    options.files.push(sample("override/production.yaml"));
    let imported = import(&options).unwrap();
    let web = job(&imported, "web");
    assert_eq!(web["container"]["env"], json!({"LANG": "C", "MODE": "production"}));
    assert_eq!(web["container"]["arguments"], json!(["serve"]));
    let run = ["restart", "grace_seconds", "update_max_down", "healthy_seconds"];
    assert_eq!(json!(run.map(|key| &web["run"][key])), json!(["always", 90, 2, 20]));
    says(&imported, Changed, "web.volumes[0]", "each replica");
    assert!(
        imported.findings.iter().all(|it| it.level < Impossible && !it.field.contains("build"))
    );
}

#[test]
fn an_included_project_has_its_own_variables() {
    let imported = project("include");
    assert_eq!(job(&imported, "invoices")["container"]["image"], "invoices:7");
    let expected = json!({"image": "front:latest", "hosts": {"invoices": "p-invoices"}});
    assert_eq!(job(&imported, "front")["container"], expected);
}

#[test]
fn a_gpu_worker_keeps_limits_and_placement() {
    let worker = job(&project("gpu"), "worker");
    let gpu = json!({"count": 2, "milli": 1000});
    assert_eq!(worker["limit"], json!({"cpu": "2500m", "ram": 1536 << 20, "disk": 0, "gpu": gpu}));
    assert_eq!(worker["container"]["ram_low"], 512 << 20);
    assert_eq!(worker["container"]["processes_max"], 200);
    assert_eq!(worker["constraints"], json!([{"attribute": "country", "op": "=", "value": "NO"}]));
    let spread = json!([{"domain": "machine", "max_per_domain": 1}, {"domain": "rack"}]);
    assert_eq!(worker["spread"], spread);
}

#[test]
fn a_global_service_runs_on_every_machine() {
    assert_eq!(job(&project("global"), "collector")["run"]["every_machine"], true);
}

#[test]
fn dropping_volumes_does_not_excuse_the_docker_socket() {
    for (drops_volumes, level) in [(false, Impossible), (true, Changed)] {
        let imported = import(&Options { drops_volumes, ..options(sample("socket")) }).unwrap();
        says(&imported, Impossible, "router.volumes[0]", "Docker socket");
        says(&imported, Impossible, "router.privileged", "privileges");
        says(&imported, level, "router.volumes[1]", "no files of the host");
    }
}

#[test]
fn a_link_is_a_host_name_of_its_service_alone() {
    let imported = project("legacy");
    let mut hosts = json!({"db": "p-db", "blog_db": "p-db", "database": "p-db"});
    assert_eq!(job(&imported, "db")["container"]["hosts"], hosts);
    hosts["mysql"] = "p-db".into();
    assert_eq!(job(&imported, "web-app")["container"]["hosts"], hosts);
}

#[test]
fn short_and_long_forms_make_the_same_job() {
    let [short, long] = ["short", "long"].map(|form| {
        let options = Options { profiles: vec![form.into()], ..options(sample("forms")) };
        job(&import(&options).unwrap(), form).to_string().replace(form, "form")
    });
    assert_eq!(short, long);
    for part in [r#""image":"app""#, "always", r#"{"COUNTRY":"NO","VERSION":"1.10"}"#] {
        assert!(short.contains(part), "{part}: {short}");
    }
}

#[test]
fn two_hundred_services_know_each_other() {
    let services = (0..200).map(|i| format!("  s{i}: {{image: i, expose: [{}]}}\n", 2000 + i));
    let imported = file(&format!("services:\n{}", services.collect::<String>())).unwrap();
    assert_eq!(imported.jobs.len(), 200);
    assert_eq!(job(&imported, "s7")["container"]["hosts"].as_object().unwrap().len(), 200);
}

#[test]
fn every_field_of_every_sample_has_a_finding() {
    for path in SAMPLES.map(sample) {
        let tree: Value = serde_saphyr::from_str(&std::fs::read_to_string(&path).unwrap()).unwrap();
        let imported = import(&Options { profiles: vec!["*".into()], ..options(path) }).unwrap();
        for (name, service) in tree["services"].as_object().unwrap() {
            for key in service.as_object().unwrap().keys() {
                let field = format!("services.{name}.{key}");
                assert!(imported.findings.iter().any(|it| it.field.starts_with(&field)), "{field}");
            }
        }
        assert_eq!(imported.findings.iter().find(|it| it.text.contains("unknown")), None);
    }
}
