//! The documentation names only files, commands, options and identifiers that exist.
//! `python/tests/test_docs.py` runs the commands of the README and the tutorial.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const PROGRAMS: [&str; 7] =
    ["borgcfg", "borglet", "borgmaster", "experiments", "fauxmaster", "loadgen", "optimizer"];

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

/// Returns the folder of the built programs, or `None` if some are missing: `cargo test -p borgcfg`
/// builds only its own.
fn programs() -> Option<PathBuf> {
    let folder = Path::new(env!("CARGO_BIN_EXE_borgcfg")).parent().unwrap();
    let are_built = PROGRAMS.into_iter().all(|name| folder.join(name).exists());
    test_support::requires("all programs (test with --workspace)", are_built)
        .then(|| folder.to_owned())
}

/// A page with its code blocks taken apart.
struct Page {
    path: PathBuf,
    prose: String,
    /// Lines in code blocks, without comments.
    code: Vec<String>,
}

fn pages() -> Vec<Page> {
    let names = ["README.md", "ARCHITECTURE.md", "CONTRIBUTING.md", "CHANGELOG.md", "SECURITY.md"];
    let mut paths: Vec<PathBuf> = names.iter().map(|name| root().join(name)).collect();
    let is_page = |path: &PathBuf| path.extension().is_some_and(|it| it == "md");
    paths.extend(files(&root().join("docs")).into_iter().filter(is_page));
    paths.into_iter().map(Page::read).collect()
}

/// Returns the pages that are not generated from the code.
fn written_pages() -> impl Iterator<Item = Page> {
    let generated = ["exclusions", "formats", "job-file", "metrics", "python", "study"];
    pages().into_iter().filter(move |page| {
        let mut names = generated.iter().chain(&PROGRAMS);
        !names.any(|name| page.path.ends_with(format!("docs/reference/{name}.md")))
    })
}

impl Page {
    fn read(path: PathBuf) -> Self {
        let text = fs::read_to_string(&path).unwrap();
        let (mut prose, mut code, mut is_code) = (String::new(), Vec::new(), false);
        let mut is_transcript = false;
        for line in text.lines() {
            if line.trim_start().starts_with("```") {
                is_code = !is_code;
                is_transcript = line == "```console";
            } else if is_transcript || line.starts_with("<!--") {
                // `python/tests/test_manual.py` runs these.
            } else if is_code {
                code.push(line.split(" #").next().unwrap().to_owned());
            } else {
                prose.push_str(line);
                prose.push('\n');
            }
        }
        Self { path, prose, code }
    }

    /// Returns whether a heading has this anchor, as GitHub makes it.
    fn has_anchor(&self, anchor: &str) -> bool {
        self.prose.lines().filter(|line| line.starts_with('#')).any(|heading| {
            let words = heading.replace(|c: char| !c.is_alphanumeric() && !" -_".contains(c), "");
            words.trim().to_lowercase().replace(' ', "-") == anchor
        })
    }

    /// Returns the `code spans` of the prose.
    fn spans(&self) -> impl Iterator<Item = &str> {
        self.prose.lines().flat_map(|line| line.split('`').skip(1).step_by(2))
    }

    /// Returns the commands of this workspace's programs, as words.
    fn commands(&self) -> impl Iterator<Item = Vec<&str>> {
        let lines = self.code.iter().map(String::as_str).chain(self.spans());
        // Pictures are drawn with other characters.
        lines.filter(|line| line.is_ascii()).filter_map(|line| {
            let words: Vec<&str> = line.split_whitespace().collect();
            let begin = words.iter().position(|word| PROGRAMS.contains(word))?;
            let is_first = words[..begin].iter().all(|word| word.contains(['=', '|', ';']));
            (is_first || words[..begin].contains(&"|") || words[..begin].contains(&"do"))
                .then(|| words[begin..].to_vec())
        })
    }
}

/// Returns the files of a folder and those below it, without hidden and built ones.
fn files(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap()) {
        let name = entry.file_name().into_string().unwrap();
        if name.starts_with('.') || name == "target" || name == "out" {
            continue;
        }
        match entry.file_type().unwrap().is_dir() {
            true => found.extend(files(&entry.path())),
            false => found.push(entry.path()),
        }
    }
    found.sort();
    found
}

/// Splits a text into identifiers.
fn identifiers(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|word| !word.is_empty())
}

/// Returns whether a page may name a file that the reader has or makes: such paths are no promise.
fn is_of_reader(path: &str) -> bool {
    let is_made = path.starts_with("target/") || path.starts_with("out/");
    is_made || path.starts_with(['/', '~', '.', '$']) || path.contains(':')
}

#[test]
fn links_and_paths_lead_to_files() {
    let folders: BTreeSet<String> = fs::read_dir(root())
        .unwrap()
        .map(|entry| entry.unwrap())
        .filter(|entry| entry.file_type().unwrap().is_dir())
        .map(|entry| entry.file_name().into_string().unwrap())
        .collect();
    let mut missing = Vec::new();
    for page in pages() {
        let folder = page.path.parent().unwrap();
        let links = page.prose.split("](").skip(1).map(|rest| rest.split(')').next().unwrap());
        for link in links.filter(|link| !link.starts_with("http")) {
            let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if path.is_empty() { page.path.clone() } else { folder.join(path) };
            if !target.exists() || !(anchor.is_empty() || Page::read(target).has_anchor(anchor)) {
                missing.push(format!("{}: link to {link}", page.path.display()));
            }
        }
        let code = page.code.iter().map(String::as_str);
        for word in page.spans().chain(code).flat_map(str::split_whitespace) {
            let Some((first, _)) = word.split_once('/') else { continue };
            if is_of_reader(word) || !folders.contains(first) {
                continue;
            }
            // `score/*.rs` and `score/NAME.rs` stand for any file there.
            let is_name = |part: &str| {
                !part.contains('*') && !part.starts_with(|c: char| c.is_ascii_uppercase())
            };
            let known: PathBuf = word.split('/').take_while(|part| is_name(part)).collect();
            if !root().join(&known).exists() {
                missing.push(format!("{}: {word}", page.path.display()));
            }
        }
    }
    assert!(missing.is_empty(), "{}", missing.join("\n"));
}

/// Words that nobody searches for, each with the field's term.
const TERMS: [(&str, &str); 15] = [
    ("control group", "cgroup"),
    ("% interval", "% confidence interval"),
    ("needs proof", "requires authentication"),
    ("an invitation", "a join token"),
    ("data that stays", "local persistent volume"),
    ("parallel computer", "HPC job log"),
    (" anew", "again"),
    ("made-up", "synthetic"),
    ("bundled hours", "bundled Google trace"),
    ("papers repeated", "reproduced papers"),
    ("over ties and machines", "tie-breaking and machine sampling"),
    ("be told from", "significantly different from"),
    ("oddit", "warning"),
    ("optimiser", "optimizer"),
    ("weighted work", "weighted waiting time"),
];

#[test]
fn pages_and_help_use_the_standard_terms() {
    let Some(programs) = programs() else { return };
    let helps = PROGRAMS.map(|name| {
        let mut surface = Surface::default();
        surface.add(&programs.join(name), &[]);
        (PathBuf::from(name), surface.text)
    });
    for (path, text) in pages().into_iter().map(|page| (page.path, page.prose)).chain(helps) {
        for (word, term) in TERMS {
            assert!(!text.to_lowercase().contains(word), "{path:?}: write {term:?} for {word:?}");
        }
    }
}

#[test]
fn identifiers_are_in_the_sources() {
    let is_source = |path: &PathBuf| {
        let end = path.extension().unwrap_or_default().to_string_lossy().into_owned();
        ["rs", "py", "toml", "proto", "sh", "yaml", "service", ""].contains(&end.as_str())
    };
    let mut known = BTreeSet::new();
    for path in files(root()).into_iter().filter(is_source) {
        let text = fs::read_to_string(path).unwrap_or_default();
        known.extend(identifiers(&text).map(str::to_owned));
    }
    let mut missing = Vec::new();
    // Names of metrics are put together when they are scraped: a test with a real cell checks that page.
    // The changelog names what is gone.
    let is_exempt = |path: &Path| path.ends_with("monitoring.md") || path.ends_with("CHANGELOG.md");
    for page in written_pages().filter(|page| !is_exempt(&page.path)) {
        for span in page.spans() {
            let is_commit = span.len() == 7 && span.chars().all(|c| c.is_ascii_hexdigit());
            let is_identifier = span.len() > 3
                && !is_commit
                && span.contains(|c: char| c.is_ascii_lowercase())
                && span.chars().all(|c| c.is_alphanumeric() || "_:()".contains(c));
            if is_identifier && identifiers(span).any(|word| !known.contains(word)) {
                missing.push(format!("{}: {span}", page.path.display()));
            }
        }
    }
    assert!(missing.is_empty(), "{}", missing.join("\n"));
}

/// What `--help` tells of a program, and of all its commands.
#[derive(Default)]
struct Surface {
    commands: BTreeSet<String>,
    options: BTreeSet<String>,
    text: String,
}

impl Surface {
    /// Adds what the help of a command names. `path` leads to the command; none: the program.
    fn add(&mut self, program: &Path, path: &[String]) {
        let mut command = Command::new(program);
        match path {
            [] => command.arg("--help"),
            path => command.arg("help").args(path),
        };
        let help = String::from_utf8(command.output().unwrap().stdout).unwrap();
        self.text.push_str(&help);
        let options = help.split(|c: char| !c.is_alphanumeric() && c != '-');
        self.options.extend(options.filter(|word| word.starts_with("--")).map(str::to_owned));
        let commands = help.lines().skip_while(|line| *line != "Commands:").skip(1);
        for line in commands.take_while(|line| !line.is_empty()) {
            // Lines that go on are indented further.
            let name = line.strip_prefix("  ").filter(|line| !line.starts_with(' '));
            let Some(name) = name.and_then(|line| line.split_whitespace().next()) else { continue };
            if name != "help" {
                let alias = line.split_once("[alias").and_then(|(_, it)| identifiers(it).last());
                self.commands.extend(alias.into_iter().chain([name]).map(str::to_owned));
                self.add(program, &[path, &[name.to_owned()]].concat());
            }
        }
    }
}

#[test]
fn commands_and_options_exist() {
    let Some(programs) = programs() else { return };
    let surfaces: BTreeMap<&str, Surface> = PROGRAMS
        .into_iter()
        .map(|name| {
            // Every program has this option, and no help text names it.
            let options = BTreeSet::from(["--write-docs".to_owned()]);
            let mut surface = Surface { options, ..Surface::default() };
            surface.add(&programs.join(name), &[]);
            (name, surface)
        })
        .collect();
    let makefile = fs::read_to_string(root().join("Makefile")).unwrap();
    let (mut missing, mut count) = (Vec::new(), 0);
    // The changelog names what is gone.
    for page in written_pages().filter(|page| !page.path.ends_with("CHANGELOG.md")) {
        for words in page.commands() {
            let surface = &surfaces[words[0]];
            let is_of_program = |word: &&str| !["|", "&&", "&", ">"].contains(word);
            let words: Vec<&str> = words.into_iter().take_while(is_of_program).collect();
            // What follows `--` is another program's.
            let own = words.iter().take_while(|word| **word != "--");
            let options = own
                .filter(|word| word.starts_with("--"))
                .map(|word| word.split(['=', ']', ',']).next().unwrap());
            let unknown = options.filter(|option| !surface.options.contains(*option));
            let command = words.get(1).filter(|word| {
                let is_word = word.chars().all(|c| c.is_ascii_lowercase() || c == '-');
                !word.starts_with('-') && is_word && !surface.commands.contains(**word)
            });
            let unknown = unknown.chain(command.copied());
            missing.extend(
                unknown.map(|it| {
                    format!("{}: `{}` has no {it}", page.path.display(), words.join(" "))
                }),
            );
            count += 1;
        }
        let lines = page.code.iter().map(String::as_str).chain(page.spans());
        for target in lines.filter_map(|line| line.strip_prefix("make ")) {
            let target = target.split_whitespace().next().unwrap_or_default();
            if !makefile.contains(&format!("\n{target}:")) {
                missing.push(format!("{}: make {target}", page.path.display()));
            }
        }
    }
    assert!(missing.is_empty(), "{}", missing.join("\n"));
    assert!(count > 50, "only {count} commands were found");
}
