//! Finds cycles in the imports between the top-level modules of a crate.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// For each top-level module, the others that it imports.
type Imports = BTreeMap<String, BTreeSet<String>>;

/// Returns the code of a file without comments and unit tests.
fn code_of(source: &str) -> String {
    let lines = source.lines().take_while(|line| *line != "mod tests {");
    lines.filter(|line| !line.trim_start().starts_with("//")).collect::<Vec<_>>().join(" ")
}

fn first_word(text: &str) -> String {
    text.trim_start().chars().take_while(|&c| c.is_alphanumeric() || c == '_').collect()
}

/// Returns the names that some code takes from the crate's root. The code is in a module `depth` levels below the root.
fn names_in_root(code: &str, depth: usize) -> Vec<String> {
    let mut names = Vec::new();
    for root in ["crate::".to_owned(), "super::".repeat(depth)] {
        for (start, _) in code.match_indices(&root) {
            let path = &code[start + root.len()..];
            let Some(group) = path.strip_prefix('{') else {
                names.push(first_word(path));
                continue;
            };
            names.push(first_word(group));
            let mut open_count = 1;
            for (position, sign) in group.char_indices() {
                match sign {
                    '{' => open_count += 1,
                    '}' if open_count == 1 => break,
                    '}' => open_count -= 1,
                    ',' if open_count == 1 => names.push(first_word(&group[position + 1..])),
                    _ => {}
                }
            }
        }
    }
    names.retain(|name| !name.is_empty());
    names
}

fn add_sources(path: PathBuf, sources: &mut Vec<PathBuf>) {
    let name = path.file_stem().unwrap_or_default().to_string_lossy();
    if name.ends_with("tests") || ["testing", "lib", "main"].contains(&&*name) {
        return;
    }
    if path.is_dir() {
        for entry in fs::read_dir(&path).expect("the sources can be read") {
            add_sources(entry.expect("the sources can be read").path(), sources);
        }
    } else {
        sources.push(path);
    }
}

fn imports_of(root: &Path) -> Imports {
    let mut sources = Vec::new();
    add_sources(root.to_owned(), &mut sources);

    let mut imports = Imports::new();
    for source in sources {
        let module =
            source.strip_prefix(root).expect("a source is below the root").with_extension("");
        let top = module.iter().next().and_then(|top| top.to_str()).expect("a module has a name");
        let depth = module.iter().filter(|&part| part != "mod").count();
        let names = names_in_root(
            &code_of(&fs::read_to_string(&source).expect("the sources can be read")),
            depth,
        );
        imports
            .entry(top.to_owned())
            .or_default()
            .extend(names.into_iter().filter(|name| name != top));
    }
    imports
}

/// Returns the modules that are part of a cycle, or lie between two cycles.
fn in_cycles(mut imports: Imports) -> Imports {
    loop {
        let before = imports.clone();
        imports.retain(|module, used| {
            used.retain(|other| before.contains_key(other));
            !used.is_empty() && before.values().any(|of_other| of_other.contains(module))
        });
        if imports == before {
            return imports;
        }
    }
}

/// Asserts that the top-level modules of the crate in a folder import each other without a cycle.
///
/// Tests, `lib.rs` and `main.rs` are left out.
///
/// # Panics
///
/// If there is a cycle, or a module imports through a re-export of `lib.rs`.
pub fn assert_no_import_cycle(crate_folder: &Path) {
    let imports = imports_of(&crate_folder.join("src"));
    assert!(
        imports.values().any(|used| !used.is_empty()),
        "no import was found in {crate_folder:?}"
    );
    // An import through a re-export of `lib.rs` would hide a cycle.
    for (module, used) in &imports {
        let hidden = used.iter().find(|name| !imports.contains_key(*name));
        assert_eq!(
            hidden, None,
            "`{module}` in {crate_folder:?} must import this from the module that defines it"
        );
    }
    assert_eq!(
        in_cycles(imports),
        Imports::new(),
        "these modules of {crate_folder:?} import each other"
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn imports_are_found_in_groups_and_through_super() {
        let code = code_of(
            "use crate::{a::{b, c}, d,};\n// crate::e\nuse super::super::f::g;\nuse super::h;\nmod tests {\ncrate::i",
        );
        assert_eq!(names_in_root(&code, 2), ["a", "d", "f"]);
    }

    #[test]
    fn only_the_modules_of_a_cycle_are_named() {
        let edges = [("top", "a"), ("a", "b"), ("b", "a"), ("b", "bottom")];
        let mut imports = Imports::from([("bottom".to_owned(), BTreeSet::new())]);
        for (module, used) in edges {
            imports.entry(module.to_owned()).or_default().insert(used.to_owned());
        }
        assert_eq!(Vec::from_iter(in_cycles(imports).into_keys()), ["a", "b"]);
    }
}
