//! The structure of the crate: its layers, and that only the registry asks which kind a policy is.

use std::fs;
use std::path::{Path, PathBuf};

/// Returns the lines of all Rust files below a path, without comments and tests.
fn code(path: &Path) -> Vec<(PathBuf, String)> {
    if path.file_stem().is_some_and(|it| it == "tests" || it == "target") {
        return Vec::new();
    }
    if path.is_dir() {
        let inside = fs::read_dir(path).unwrap().map(|it| it.unwrap().path());
        return inside.flat_map(|it| code(&it)).collect();
    }
    if path.extension().is_none_or(|it| it != "rs") {
        return Vec::new();
    }
    let text = fs::read_to_string(path).unwrap();
    let lines = text.split("#[cfg(test)]\nmod tests {").next().unwrap().lines();
    let lines = lines.filter(|it| !it.trim_start().starts_with("//"));
    lines.map(|it| (path.to_owned(), it.to_owned())).collect()
}

#[test]
fn each_module_imports_only_those_above_it_in_the_list() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let root = fs::read_to_string(source.join("lib.rs")).unwrap();
    let items = root.lines().filter_map(|it| it.strip_prefix("//! - ")?.split(':').next());
    let layers: Vec<&str> = items.flat_map(|it| it.split('`').skip(1).step_by(2)).collect();
    let layer = |name: &str| layers.iter().position(|it| *it == name);
    let mut import_count = 0;
    for (file, line) in code(&source) {
        let module = file.strip_prefix(&source).unwrap().iter().next().unwrap().to_str().unwrap();
        if module == "lib.rs" {
            continue;
        }
        let own = layer(module.trim_end_matches(".rs")).expect("lib.rs lists every module");
        for path in line.split("crate::").skip(1) {
            let name = path.split(|it: char| !it.is_alphanumeric() && it != '_').next().unwrap();
            assert!(layer(name).is_some_and(|it| it <= own), "{}: {line}", file.display());
            import_count += 1;
        }
    }
    assert!(import_count > 100, "only {import_count} imports were seen");
}

#[test]
fn only_the_registry_asks_which_kind_a_policy_is() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let users = ["scheduler", "fauxmaster", "experiments", "optimizer", "borgmaster", "borgcfg"];
    let lines = users.into_iter().chain(["python/native"]).flat_map(|it| code(&root.join(it)));
    let asks = |line: &str| {
        ["Base::", ".is_kubernetes()", ".is_peer()"].iter().any(|it| line.contains(it))
    };
    let (inside, outside): (Vec<_>, Vec<_>) = lines
        .filter(|it| asks(&it.1))
        .partition(|it| it.0.starts_with(root.join("scheduler/src/policy")));
    assert_eq!(outside, []);
    assert!(!inside.is_empty());
}

/// Code that is generic over a score is compiled once for each of them.
#[test]
fn only_the_loops_over_rows_are_generic_over_a_score() {
    let pass = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/pass");
    let mut generic = code(&pass);
    generic.retain(|it| it.1.contains(": RowScore") || it.1.contains("impl RowScore"));
    let is_entry = |line: &str| line.contains("fn scored_by(");
    assert_eq!(generic.iter().filter(|it| is_entry(&it.1)).count(), 1);
    generic.retain(|it| !it.0.ends_with("scorer.rs") && !is_entry(&it.1));
    assert_eq!(generic, []);
}
