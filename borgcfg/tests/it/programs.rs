//! Job files that compute: what they make, and what they may not do.

use std::fs;

use tempfile::TempDir;

use crate::cell::{Cell, Said, borgcfg, example};

/// Renders a program; no cell is needed for that.
fn render(arguments: &[&str]) -> Said {
    borgcfg("127.0.0.1:1", &[&["render"], arguments].concat())
}

#[test]
fn a_program_is_submitted_as_what_it_makes() {
    let cell = Cell::alone();
    let shop = example("shop.jsonnet");
    let rendered = render(&[&shop]).json();
    assert_eq!(rendered["jobs"][3]["name"], "stock-south");
    let said = cell.borgcfg(&["submit", &shop]).out();
    assert!(said.starts_with("shop-north: ") && said.lines().count() == 4, "{said}");
    // The file that `render` prints says the same.
    let plain = cell.file("shop.json", &rendered.to_string());
    let updated = cell.borgcfg(&["update", &plain]).out();
    assert!(updated.contains("stock-south: updated to version 2"), "{updated}");

    let function = cell.file("function.jsonnet", "function(count=2) { count: count }");
    assert_eq!(render(&[&function]).json()["count"], 2);

    let wrong = cell.file("wrong.jsonnet", "{ name: 'a', priority: 400 + 51, limit: {} }");
    let said = cell.borgcfg(&["submit", &wrong]).failure(2);
    // The line is the field's in what `render` prints.
    assert!(said.contains("wrong.jsonnet, rendered:4: job a: field `priority`: 451"), "{said}");
}

#[test]
fn a_mistake_in_a_program_is_one_line_with_its_place() {
    let folder = TempDir::new().unwrap();
    let check = |text: &str, expected: &str| {
        let file = folder.path().join("a.jsonnet");
        fs::write(&file, text).unwrap();
        let said = render(&[file.to_str().unwrap()]).failure(2);
        assert!(said.contains(expected), "{text}: {said}");
    };
    check("{\n  name: nome }", "a.jsonnet:2: unknown identifier `nome`");
    check("{\n  name = 1 }", "a.jsonnet:2: expected ");
    check("{ name: error 'no name' }", "a.jsonnet:1: no name");
    check("local f(x) =\n  f(x) + 1;\nf(1)", "a.jsonnet:2: stack overflow");
    check(
        "local f(x) = if x then 1 else f(x) tailstrict;\nf(false)",
        "has not ended after 5 seconds",
    );
    check("std.length(std.range(1, 1e9))", "needs more than 1024 MiB of memory");
    check("function(x) x", "parameter");
    check(&format!("{}1{}", "{a:".repeat(50_000), "}".repeat(50_000)), "nested too deeply");
    let missing = render(&["nowhere.jsonnet"]).failure(2);
    assert!(missing.contains("nowhere.jsonnet: No such file"), "{missing}");
}

#[test]
fn a_program_imports_from_its_own_folders_alone() {
    let folder = TempDir::new().unwrap();
    let write = |name: &str, text: &str| {
        let path = folder.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    };
    write("secret", "s3cr3t");
    write("common/names.libsonnet", "{ web: 'web' }");
    write("own/parts/count.libsonnet", "3");
    let program = "{ count: import 'parts/count.libsonnet', name: (import 'names.libsonnet').web }";
    let file = write("own/a.jsonnet", program);
    let refused = render(&[&file]).failure(2);
    assert!(
        refused.contains("a.jsonnet:1: cannot import \"names.libsonnet\": there is no"),
        "{refused}"
    );
    let common = folder.path().join("common");
    let common = common.to_str().unwrap();
    assert_eq!(render(&[&file, "--lib", common]).json()["name"], "web");

    let outside = write("own/b.jsonnet", "\nimportstr '../secret'");
    std::os::unix::fs::symlink(folder.path().join("secret"), folder.path().join("own/link"))
        .unwrap();
    let linked = write("own/c.jsonnet", "importstr 'link'");
    let absolute = write("own/d.jsonnet", "importstr '/etc/hostname'");
    for file in [&outside, &linked, &absolute] {
        let refused = render(&[file, "--lib", common]).failure(2);
        assert!(refused.contains("it is in none of the program's folders"), "{refused}");
    }
}
