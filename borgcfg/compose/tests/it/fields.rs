//! Single fields: what they become, and what is said about them.

use compose::Level::{Changed, Impossible, Kept, Noted};
use serde_json::json;

use crate::{fails, file, folder, job, says, service};

#[test]
fn ports_stay_fixed_and_are_public_where_they_can_be() {
    let imported =
        file(&service("ports:\n- 9090-9091:8080-8081\n- 6060:6060/udp\n- 80\n- 22:22")).unwrap();
    let a = job(&imported, "a");
    let ports = json!({"tcp-8080": 8080, "tcp-8081": 8081, "tcp-80": 80, "tcp-22": 22});
    assert_eq!(a["container"]["ports"], ports);
    assert_eq!(a["service"]["public"], json!({"tcp-8080": 9090, "tcp-8081": 9091}));
    says(&imported, Changed, "a.ports[1]", "UDP");
    says(&imported, Noted, "a.ports[2]", "port 80 of its own machine");
    says(&imported, Noted, "a.ports[3]", "port 22 of its own machine");
}

#[test]
fn services_share_neither_ports_nor_volumes() {
    let text = service("ports: ['3000:80', '4000:81']\nvolumes: ['v:/v']")
        + "  b: {image: i, ports: ['4000:3000', 80], volumes: ['v:/v']}\nvolumes: {v: }";
    let imported = file(&text).unwrap();
    says(&imported, Changed, "a.ports[0]", "`b` listens");
    says(&imported, Changed, "b.ports[0]", "`a` asks for it first");
    says(&imported, Noted, "b.ports[1]", "different machines");
    says(&imported, Impossible, "a.volumes[0]", "cannot share");
    assert!(job(&imported, "b")["service"].is_null());
}

#[test]
fn findings_say_what_a_field_loses() {
    for (fields, level, field, words) in [
        ("ports: ['127.0.0.1:8080:80']", Noted, "ports[0]", "is not public"),
        ("ports: ['[::1]:8080:80']", Noted, "ports[0]", "is not public"),
        ("ports: ['192.0.2.1:8080:80']", Noted, "ports[0]", "not of this address alone"),
        ("ports: ['80:8080']", Changed, "ports[0]", "begin at 1024"),
        ("ports: [{target: 80, publish: 1}]", Impossible, "ports[0].publish", "unknown"),
        ("ports: []", Kept, "ports", "empty"),
        ("deploy: {replica: 2}", Impossible, "deploy.replica", "unknown"),
        ("privileged: false", Kept, "privileged", "anyway"),
        ("user: '1000'", Changed, "user", "image's user"),
        ("hostname: '{{.Node.ID}}'", Changed, "hostname", "no plain host name"),
        ("entrypoint: []", Impossible, "entrypoint", "no program"),
        ("command: []", Changed, "command", "own arguments"),
        ("healthcheck: {test: [NONE], retries: 1}", Kept, "healthcheck", "no check"),
        ("healthcheck: {disable: true}", Kept, "healthcheck", "no check"),
        ("healthcheck: {interval: 1s}", Changed, "healthcheck", "state a `test`"),
        ("stop_grace_period: 2h", Changed, "stop_grace_period", "nearest"),
        ("gpus: all", Changed, "gpus", "gets one"),
        ("tmpfs: /tmp:size=1m", Noted, "tmpfs[0]", "its own /tmp"),
        ("tmpfs: /run", Impossible, "tmpfs[0]", "tmpfs"),
        ("volumes: [/data]", Changed, "volumes[0]", "ends with the task"),
        ("volumes: ['C:\\site:/site:ro']", Impossible, "volumes[0]", "no files of the host"),
        ("depends_on: {b: {required: false}}", Noted, "depends_on.b", "not required"),
    ] {
        says(&file(&service(fields)).unwrap(), level, &format!("a.{field}"), words);
    }
}

#[test]
fn a_service_needs_an_image_and_gets_default_limits() {
    let files = [("compose.yaml", "services: {a: {build: {context: .}}}")];
    let imported = folder(&files, |it| (it.cpu, it.ram) = (None, None)).unwrap();
    says(&imported, Impossible, "a.build", "push");
    says(&imported, Noted, "a", "`--cpu` and `--ram`");
    let limit = &job(&imported, "a")["limit"];
    assert_eq!(json!([limit["cpu"], limit["ram"]]), json!(["250m", 512 << 20]));
}

#[test]
fn a_service_without_ports_is_reached_where_others_call_it_or_is_named_as_unreachable() {
    let text = service("environment: {A: 'http://u:queue@api:81/', B: worker}")
        + "  api: {image: i}\n  db: {image: 'postgres:17'}\n  worker: {image: i}\n  queue: {image: i}";
    let imported = file(&text).unwrap();
    assert_eq!(job(&imported, "a")["container"]["hosts"], json!({"api": "p-api", "db": "p-db"}));
    assert_eq!(job(&imported, "api")["container"]["ports"], json!({"tcp-81": 81}));
    says(&imported, Noted, "db", "port 5432, the usual one");
    says(&imported, Changed, "worker", "no job can reach it");
    says(&imported, Noted, "queue", "no job can reach it");
}

#[test]
fn values_that_compose_takes_are_taken() {
    let fields = "command: printf \"a\\nb\"\nmem_limit: -1\nhealthcheck: {test: x, interval: 1d}\n\
                  volumes: [/d, /d]\nrestart: always\ndeploy: {update_config: {order: start-first}}";
    let imported = file(&service(fields)).unwrap();
    let a = job(&imported, "a");
    assert_eq!(a["container"]["arguments"], json!(["printf", "a\nb"]));
    assert_eq!(a["run"]["max_surge"], 1);
    says(&imported, Noted, "a.mem_limit", "no limit");
    says(&imported, Changed, "a.healthcheck.interval", "nearest");
    says(&imported, Noted, "a.volumes[0]", "same target");
}

#[test]
fn mistakes_are_named_by_file_line_and_field() {
    for (fields, expected) in [
        ("ports: [70000]", "ports[0]: expected ports"),
        ("ports: ['1-3:1-2']", "ports[0]: the two ranges"),
        ("expose: [1-257]", "expose[0]: a job has at most 256"),
        ("mem_limit: much", "mem_limit: expected a size"),
        ("stop_grace_period: 5", "stop_grace_period: expected a duration"),
        ("command: say 'a", "command: the quote"),
        ("image: j", "image: is there twice"),
        ("deploy: 3", "deploy: expected names"),
        ("volumes: ['v:/v']", "volumes[0]: the project's `volumes`"),
        ("depends_on: [b]", "depends_on.b: no service"),
        ("depends_on: [a]", "depends_on.a: leads to"),
        ("env_file: gone", "env_file[0]: gone: "),
    ] {
        fails(file(&service(fields)), &format!("compose.yaml:4: services.a.{expected}"));
    }
    fails(file("services: {a_b: {image: i}, A-b: {image: i}}"), "becomes the job `p-a-b` too");
    fails(file(&format!("services: {{{}: {{image: i}}}}", "a".repeat(62))), "no DNS label");
    fails(file("web: {image: i}"), "belong under `services`");
    fails(file("# nothing"), "compose.yaml: the file is empty");
}

#[test]
fn dependencies_keep_their_host_names_where_not_all_fit() {
    let aliases = json!((0..300).map(|i| format!("n{i}")).collect::<Vec<_>>());
    let other = format!("  z: {{image: i, expose: [1], networks: {{n: {{aliases: {aliases}}}}}}}");
    let imported = file(&(service("depends_on: [z]") + &other)).unwrap();
    assert_eq!(job(&imported, "a")["container"]["hosts"]["z"], "p-z");
    says(&imported, Changed, "a", "only 256");
}

#[test]
fn no_text_breaks_out_of_a_value_or_a_comment() {
    let odd = [
        "a\n---\ncount: 9",
        "a\rb",
        "\u{85}\u{2028}\u{1b}",
        "null",
        "~",
        "a: #b",
        "\\\"",
        "0x1",
        "é",
    ];
    for text in odd {
        let quoted: String = text.chars().map(|c| format!("\\u{:04x}", u32::from(c))).collect();
        let fields =
            "environment: {\"T\": \"T\"}\ncommand: [\"T\"]\n\"T\": 1".replace('T', &quoted);
        let a = job(&file(&service(&fields)).unwrap(), "a");
        assert_eq!(a["container"], json!({"image": "i", "arguments": [text], "env": {text: text}}));
        assert_eq!(a["count"], 1);
    }
}
