//! Variables, environment files, merging, profiles, encodings and limits.

use compose::Level::{Changed, Noted};
use compose::Options;
use serde_json::json;

use crate::{fails, file, folder, job, names, options, sample, says, service};

#[test]
fn operators_tell_unset_from_empty() {
    let with = |text: &str| {
        let text = service(&format!("environment: {{$C: '{text}'}}"));
        folder(&[("compose.yaml", &*text), (".env", "B=\nC=c")], |_| {})
    };
    for (text, expected) in [
        ("${A:-x}", "x"),
        ("${B:-x}", "x"),
        ("${B-x}", ""),
        ("$$A", "$A"),
        ("${A:-${B:-y}}", "y"),
        ("${B+x}${B:+y}${A+z}", "x"),
        ("${C:-${A?no}}", "c"),
        ("$C/$1 $", "c/$1 $"),
    ] {
        assert_eq!(job(&with(text).unwrap(), "a")["container"]["env"]["$C"], expected, "{text}");
    }
    fails(with("${A?no}"), ":4: services.a.environment.$C: the variable A needs a value: no");
    fails(with("${B:?}"), "B needs a value");
    fails(with("${A"), "expected `${NAME}`");
    says(&with("${A}").unwrap(), Noted, "a.environment.$C", "A is not set");
    assert!(!format!("{:?}", with("sword$fish").unwrap().findings).contains("fish"));
}

#[test]
fn environment_files_know_quotes_and_comments() {
    let with = |text| folder(&[("compose.yaml", &*service("env_file: e")), ("e", text)], |_| {});
    for (text, expected) in [
        ("V=a # b", Some("a")),
        ("V=a# b", Some("a# b")),
        ("V='$X'", Some("$X")),
        ("V=\"a\\tb\"", Some("a\tb")),
        ("V=", Some("")),
        ("V", None),
        ("X=1\nexport V = \"$X\n\\$X\" # b", Some("1\n$X")),
    ] {
        assert_eq!(
            job(&with(text).unwrap(), "a")["container"]["env"]["V"],
            json!(expected),
            "{text}"
        );
    }
    assert_eq!(with("\nV='swordfish").unwrap_err(), "e:2: V: the quote is never closed");
}

#[test]
fn each_source_of_variables_has_its_rank() {
    let text = service(
        "env_file: [one, {path: two, format: raw}, {path: gone, required: false}]\n\
         environment: [A=own, S, 'D=$D', 'E=${B:-unseen}']",
    );
    let files = [
        ("compose.yaml", &*text),
        (".env", "S=dot\nD=dot"),
        ("one", "A=1\nB=1"),
        ("two", "B='$2'"),
    ];
    let imported = folder(&files, |it| it.environment = [("S".into(), "shell".into())].into());
    let expected = json!({"A": "own", "B": "'$2'", "S": "shell", "D": "dot", "E": "unseen"});
    assert_eq!(job(&imported.unwrap(), "a")["container"]["env"], expected);
    let other = folder(&files, |it| it.env_files = vec![it.files[0].join("one")]).unwrap();
    assert_eq!(job(&other, "a")["container"]["env"]["E"], "1");
}

#[test]
fn another_host_port_is_added_unless_it_overrides() {
    let with = |later, public: u16| {
        let files = [
            ("compose.yaml", service("ports: ['8080:80']")),
            ("compose.override.yaml", service(later)),
        ];
        let imported = folder(&files, |_| {}).unwrap();
        assert_eq!(job(&imported, "a")["service"]["public"]["tcp-80"], public);
        imported
    };
    says(&with("ports: ['8081:80']", 8080), Changed, "a.ports[1]", "port 8081");
    for imported in [
        with("ports: !override ['8081:80']", 8081),
        with("ports: [{target: 80, published: 8080}]", 8080),
    ] {
        assert!(!imported.findings.iter().any(|it| it.field.ends_with("ports[1]")));
    }
}

#[test]
fn profiles_choose_services() {
    let text = service("")
        + "  b: {image: i, profiles: [t]}\n  c: {image: i, profiles: [t], depends_on: [b]}\n  \
           d: {image: i, profiles: [u], depends_on: [b]}";
    let with = |profiles: &str| {
        folder(&[("compose.yaml", &text)], |it| {
            it.profiles = profiles.chars().map(String::from).collect()
        })
    };
    assert_eq!(names(&with("").unwrap()), "p-a");
    assert_eq!(names(&with("t").unwrap()), "p-a p-b p-c");
    fails(with("u"), "services.d.depends_on.b: needs `b`");
    assert_eq!(names(&with("tu").unwrap()), "p-a p-b p-c p-d");
}

#[test]
fn extends_and_include_read_paths_from_their_own_folder() {
    let main =
        service("extends: {file: sub/c.yaml, service: b}") + "include: [sub/c.yaml, sub/c.yaml]";
    let files = [
        ("compose.yaml", &*main),
        ("sub/c.yaml", "services: {b: {extends: c}, c: {image: j, env_file: e}}"),
        ("sub/e", "V=${W:-outer}"),
        ("sub/.env", "W=inner"),
    ];
    let imported = folder(&files, |_| {}).unwrap();
    assert_eq!(job(&imported, "a")["container"], json!({"image": "i", "env": {"V": "outer"}}));
    assert_eq!(job(&imported, "b")["container"], json!({"image": "j", "env": {"V": "inner"}}));
}

#[test]
fn a_file_adds_fields_to_an_included_service_but_two_included_ones_conflict() {
    let with = |main: &str| {
        let included = service("environment: {A: b, B: b}");
        folder(&[("compose.yaml", main), ("b.yaml", &included), ("c.yaml", &included)], |_| {})
    };
    let imported = with("include: [b.yaml]\nservices: {a: {environment: {A: top}}}").unwrap();
    assert_eq!(
        job(&imported, "a")["container"],
        json!({"image": "i", "env": {"A": "top", "B": "b"}})
    );
    fails(with("include: [b.yaml, c.yaml]"), "b.yaml:2: services.a: c.yaml:2 has a service");
}

#[test]
fn compose_file_chooses_the_files_and_yml_comes_first() {
    let image = |name: &str| format!("services: {{a: {{image: {name}}}}}");
    let with = |env: &str| {
        let files = [
            ("docker-compose.yaml", image("yaml")),
            ("docker-compose.yml", image("yml")),
            ("deploy/prod.yaml", image("'prod:$TAG'")),
            (".env", env.to_owned()),
        ];
        job(&folder(&files, |_| {}).unwrap(), "a")["container"]["image"].clone()
    };
    assert_eq!(with(""), "yml");
    assert_eq!(with("COMPOSE_FILE=docker-compose.yaml:deploy/prod.yaml\nTAG=1"), "prod:1");
    assert_eq!(with("COMPOSE_FILE=deploy/prod.yaml\nTAG=2"), "prod:2");
}

#[test]
fn an_override_repeats_no_item_and_an_empty_field_changes_nothing() {
    let gpu = "deploy: {resources: {reservations: {devices: [{driver: nvidia, count: 1}]}}}";
    let files = [
        ("compose.yaml", service(&format!("restart: always\nenv_file: [x, y]\n{gpu}"))),
        ("compose.override.yaml", service(&format!("restart:\nenv_file: [x]\n{gpu}"))),
        ("x", "V=x".into()),
        ("y", "V=y".into()),
    ];
    let a = job(&folder(&files, |_| {}).unwrap(), "a");
    let values =
        json!([a["run"]["restart"], a["limit"]["gpu"]["count"], a["container"]["env"]["V"]]);
    assert_eq!(values, json!(["always", 1, "y"]));
}

#[test]
fn an_environment_file_sees_the_environment_and_may_be_in_the_home_folder() {
    let text = service("environment: {H: db}\nenv_file: [~/e, {path: raw, format: raw}]");
    let files = [("compose.yaml", &*text), ("home/e", "URL=http://${H}/"), ("raw", "A:B=c")];
    let imported = folder(&files, |it| {
        it.environment.insert("HOME".into(), it.files[0].join("home").display().to_string());
    });
    let expected = json!({"H": "db", "URL": "http://db/", "A:B": "c"});
    assert_eq!(job(&imported.unwrap(), "a")["container"]["env"], expected);
}

#[test]
fn the_project_is_named_by_variable_file_or_folder() {
    let text = service("command: $COMPOSE_PROJECT_NAME") + "name: my_shop";
    let with =
        |env| folder(&[("compose.yaml", &*text), (".env", env)], |it| it.project = None).unwrap();
    assert_eq!(names(&with("")), "my-shop-a");
    assert!(with("").jobs[0].text.contains("arguments: [my_shop]"));
    assert_eq!(with("COMPOSE_PROJECT_NAME=other").project, "other");
    let unnamed = Options { project: None, ..options(sample("gpu")) };
    assert_eq!(compose::import(&unnamed).unwrap().project, "gpu");
}

#[test]
fn files_are_read_as_windows_saves_them() {
    let encodings: [fn(&str) -> Vec<u8>; 3] = [
        |text| text.into(),
        |text| text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        |text| text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
    ];
    for encode in encodings {
        let saved = |text: &str| encode(&format!("\u{feff}{}", text.replace('\n', "\r\n")));
        let files = [("compose.yaml", saved(&service("command: $V"))), (".env", saved("V=é\n"))];
        assert_eq!(job(&folder(&files, |_| {}).unwrap(), "a")["container"]["arguments"][0], "é");
    }
    fails(folder(&[("compose.yaml", b"\n# \xe9\n")], |_| {}), "compose.yaml:2: neither UTF-8");
}

#[test]
fn nothing_grows_without_bound() {
    fails(file(&"#".repeat(5 << 20)), "longer than 4 MiB");
    fails(file(&"- ".repeat(100)), "nested more than 32");
    let aliases = (1..25).map(|i| format!("x-{i}: &a{i} [*a{0}, *a{0}]\n", i - 1));
    fails(file(&format!("x-0: &a0 a\n{}", aliases.collect::<String>())), "more than 64 MiB");
    fails(file("x-a: &a [*a]"), "own anchor");
    fails(
        file(&format!("version: {}{}", "${A-".repeat(99), "}".repeat(99))),
        "nested more than 32",
    );
    let doubling = format!("V=a\n{}", "V=$V$V\n".repeat(99));
    fails(folder(&[("compose.yaml", service("")), (".env", doubling)], |_| {}), "128 KiB");
    fails(file("include: [./compose.yaml]"), "include[0]: files include each other");
    fails(file(&service("extends: {file: compose.yaml, service: a}")), "extend each other");
}
