//! Reader of YAML and JSON files with jobs, alloc sets and machines: for `borgcfg`, for `cell:PATH`
//! and for a cell file's `fits`.
//!
//! In: a text of one document or several. A document is a job, or has lists of jobs, alloc sets and
//! machines; [`cell::spec`] has the fields of both. Out: specs, each with its [`Lines`], or a [`Fault`]
//! that names line and field.
//!
//! - [`parse`] reads a text, for callers that check the entries themselves.
//! - [`read_text`] and [`parse_document`] read a file of another schema in the same way.
//! - [`schema`] and [`tables`] describe every field of a job.
//! - [`read_jobs`], [`read_job`] and [`read_machines`] read a file whose fields are all in range.
//! - [`generated_job`] reads a job that a program has written, whose lines mean nothing to the user.

mod alias;
mod file;
mod generated;
mod lines;
mod place;
mod runs;
mod schema;

use std::sync::Arc;

use cell::spec::{JobSpec, MachineSpec, SPEC_VERSION};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_path_to_error::Track;
use serde_saphyr::{Spanned, UserMessageFormatter};

use self::lines::Fields;

pub use generated::{Refusal, generated_job};
pub use lines::Lines;
pub use place::Place;
pub use schema::{schema, tables};

pub use file::{
    Job, jobs_in, one, owned, read_job, read_jobs, read_machines, read_text, read_up_to,
};

/// Entry of a text.
#[derive(Clone, Debug)]
pub struct Entry<T> {
    /// Lines of the entry and its fields.
    pub lines: Lines,
    /// Content of the entry.
    pub spec: T,
}

/// Content of a text.
#[derive(Clone, Debug, Default)]
pub struct Contents {
    /// Machines.
    pub machines: Vec<Entry<MachineSpec>>,
    /// Alloc sets.
    pub alloc_sets: Vec<Entry<JobSpec>>,
    /// Jobs.
    pub jobs: Vec<Entry<JobSpec>>,
}

/// Mistake in a text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{line}: {problem}")]
pub struct Fault {
    /// Line of the mistake, from 1.
    pub line: u64,
    /// Field and problem, on one line.
    pub problem: String,
}

/// A [`Fault`] with the path of its field, which is empty if the mistake is in no field.
struct FieldFault {
    field: String,
    fault: Fault,
}

/// Document with lists.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Lists {
    version: Option<Spanned<u32>>,
    #[serde(default)]
    machines: Vec<Spanned<MachineSpec>>,
    #[serde(default)]
    alloc_sets: Vec<Spanned<JobSpec>>,
    #[serde(default)]
    jobs: Vec<Spanned<JobSpec>>,
}

/// Fields that only a document with lists has.
const LIST_FIELDS: [&str; 4] = ["version", "machines", "alloc_sets", "jobs"];

/// How words without quotes are read where a text is wanted, such as an attribute's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Words {
    /// As typed: `NO` is Norway, and `1_000` is no number.
    AsTyped,
    /// As YAML 1.1 has them: `NO` is `false`, and `1_000` is `1000`. Cells hold attributes that were
    /// read so from the first released version on, and new jobs have to match them.
    AsYaml,
}

/// Reads the entries of a text. Whether their fields are in range is up to the caller.
///
/// # Errors
/// If the text is empty or not YAML, or has an unknown field or a value of the wrong kind.
pub fn parse(text: &str, words: Words) -> Result<Contents, Fault> {
    contents(text, words).map_err(|mistake| mistake.fault)
}

fn contents(text: &str, words: Words) -> Result<Contents, FieldFault> {
    let text = normalised(text);
    let documents = documents(&text);
    if documents.is_empty() {
        let fault = Fault { line: 1, problem: "the file is empty".to_owned() };
        return Err(FieldFault { field: String::new(), fault });
    }
    let mut contents = Contents::default();
    for document in documents {
        let fields = Fields::new(document.line_offset, document.text);
        if !document.has_lists() {
            contents.jobs.push(entry(&fields, String::new(), document.read(words)?));
            continue;
        }
        let lists: Lists = document.read(words)?;
        if let Some(version) = lists.version.filter(|version| version.value != SPEC_VERSION) {
            let (line, version) = (document.line_offset + version.referenced.line(), version.value);
            let problem = format!("version {version} is not supported, only {SPEC_VERSION}");
            let fault = Fault { line, problem: format!("field `version`: {problem}") };
            return Err(FieldFault { field: "version".to_owned(), fault });
        }
        contents.machines.extend(entries(&fields, "machines", lists.machines));
        contents.alloc_sets.extend(entries(&fields, "alloc_sets", lists.alloc_sets));
        contents.jobs.extend(entries(&fields, "jobs", lists.jobs));
    }
    Ok(contents)
}

/// Reads a text of one document in any schema, such as a study, with the lines of its fields.
///
/// # Errors
/// If the text is not one document of that schema.
pub fn parse_document<T: DeserializeOwned>(text: &str) -> Result<Entry<T>, Fault> {
    let text = normalised(text);
    match documents(&text)[..] {
        [] => Err(Fault { line: 1, problem: "the file is empty".to_owned() }),
        [document] => {
            let fields = Fields::new(document.line_offset, document.text);
            let spec = document.read(Words::AsTyped).map_err(|mistake| mistake.fault)?;
            Ok(entry(&fields, String::new(), spec))
        }
        [_, second, ..] => Err(Fault {
            line: second.line_offset + 1,
            problem: "a second document begins here, and only one is expected".to_owned(),
        }),
    }
}

/// Removes a byte order mark, and ends lines with LF, by which documents and comments are found.
fn normalised(text: &str) -> String {
    text.strip_prefix('\u{feff}').unwrap_or(text).replace("\r\n", "\n").replace('\r', "\n")
}

fn entry<T>(fields: &Arc<Fields>, prefix: String, read: Spanned<T>) -> Entry<T> {
    Entry { lines: Lines::new(fields, prefix, read.referenced.line()), spec: read.value }
}

fn entries<T>(
    fields: &Arc<Fields>,
    list: &str,
    read: Vec<Spanned<T>>,
) -> impl Iterator<Item = Entry<T>> {
    let all = read.into_iter().enumerate();
    all.map(move |(index, it)| entry(fields, format!("{list}[{index}]."), it))
}

/// YAML document in a text.
#[derive(Clone, Copy)]
struct Document<'t> {
    /// Number of lines before the document.
    line_offset: u64,
    text: &'t str,
}

/// Splits a text into its documents and leaves out those that are empty. Every line that begins with
/// `---` starts a document.
fn documents(text: &str) -> Vec<Document<'_>> {
    let mut line_offset = 0;
    let all = text.split("\n---").map(|text| {
        let document = Document { line_offset, text };
        line_offset += 1 + text.matches('\n').count() as u64;
        document
    });
    all.filter(|document| document.text.lines().any(has_content)).collect()
}

fn has_content(line: &str) -> bool {
    let line = line.strip_prefix("---").unwrap_or(line).trim();
    !(line.is_empty() || line.starts_with(['#', '%']) || line == "...")
}

/// Returns the parser's options, without limits on size. Such limits guard a service against its
/// clients; here the author of the file is also its reader, and memory is bounded by the file's
/// size. Only aliases can make a small file large, and their expansion stays limited.
fn options(words: Words) -> serde_saphyr::Options {
    let is_as_typed = words == Words::AsTyped;
    serde_saphyr::options! {
        budget: serde_saphyr::budget! {
            max_events: usize::MAX,
            max_nodes: usize::MAX,
            max_total_scalar_bytes: usize::MAX,
            max_total_comment_bytes: usize::MAX,
            max_aliases: usize::MAX,
            max_merge_keys: usize::MAX,
            enforce_alias_anchor_ratio: false,
        },
        emit_comments: false,
        with_snippet: false,
        strict_booleans: is_as_typed,
        leading_zero_numbers_as_strings: is_as_typed,
        allow_numeric_underscores: !is_as_typed,
        coerce_quoted_scalars: true,
        // The parser would drop a tag such as `!str`, and read `!str 5` as a number.
        tag_policy: serde_saphyr::options::TagPolicy::RejectUnsupported,
    }
}

impl Document<'_> {
    /// Returns whether the document has lists, by its first field: a large file is not read twice.
    fn has_lists(self) -> bool {
        let lines = self.text.lines().filter(|line| has_content(line));
        let names = lines.flat_map(|line| line.split(|c: char| !c.is_alphanumeric() && c != '_'));
        names.into_iter().find(|name| !name.is_empty()).is_some_and(|it| LIST_FIELDS.contains(&it))
    }

    fn read<T: DeserializeOwned>(self, words: Words) -> Result<T, FieldFault> {
        let mut track = Track::new();
        let read = serde_saphyr::with_deserializer_from_str_with_options(
            self.text,
            options(words),
            |yaml| T::deserialize(serde_path_to_error::Deserializer::new(yaml, &mut track)),
        );
        read.map_err(|error| {
            let (line, column) = error.location().map_or((1, 1), |at| (at.line(), at.column()));
            let problem = error.without_snippet().render_with_formatter(&UserMessageFormatter);
            let problem = problem.trim_end_matches(&format!(" at line {line}, column {column}"));
            let path = field(&track.path().to_string());
            let problem = plain(problem, &path);
            let field = match &path {
                path if path.is_empty() => String::new(),
                path => format!("field `{path}`: "),
            };
            let blank = |c: char| c.is_whitespace() || c.is_control();
            let problem = field + &problem;
            let words: Vec<&str> = problem.split(blank).filter(|word| !word.is_empty()).collect();
            let fault = Fault { line: self.line_offset + line, problem: words.join(" ") };
            FieldFault { field: path, fault }
        })
    }
}

/// Says in words of job files what the parser says in words of programs.
fn plain(problem: &str, path: &str) -> String {
    let is_port = path.split('.').any(|step| ["ports", "public"].contains(&step));
    let words = [
        ("expected sequence start", "expected a list, such as `[a, b]`"),
        ("expected mapping start", "expected names with values, such as `{ web: 80 }`"),
        (
            "invalid u16",
            if is_port { "expected a port up to 65535" } else { "expected a whole number" },
        ),
        ("invalid u32", "expected a whole number"),
        ("invalid u64", "expected a whole number"),
        (
            "while scanning an anchor or alias",
            "a text that begins with `*` or `&` needs quotes, such as `\"* * * * *\"`",
        ),
    ];
    match words.into_iter().find(|(said, _)| problem.contains(said)) {
        Some((said, meant)) if said.starts_with("while") => meant.to_owned(),
        Some((said, meant)) => problem.replace(said, meant),
        None => problem.to_owned(),
    }
}

/// Returns the path of a field as the text has it, without the step `value` that [`Spanned`] adds.
/// `?` stands for a part that is not known.
fn field(path: &str) -> String {
    let path = path.trim_end_matches(['?', '.']);
    match path.strip_prefix("value") {
        Some(of_job) => of_job.trim_start_matches('.').to_owned(),
        None => path.replacen("].value", "]", 1).replace("version.value", "version"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const JOB: &str = "name: web\npriority: 50\nlimit: {cpu: 1, ram: 1GiB}\n";

    #[test]
    fn numbers_may_have_quotes_and_unknown_tags_are_refused() {
        let count = |count: &str| {
            let jobs = parse(&format!("{JOB}count: {count}\n"), Words::AsYaml).map(|it| it.jobs);
            jobs.map(|jobs| jobs[0].spec.count).map_err(|fault| fault.line)
        };
        assert_eq!(count("\"3\""), count("3"));
        assert_ne!(count("3"), count("4"));
        assert_eq!(count("!int 3"), Err(4));
    }

    #[test]
    fn a_text_holds_one_job_or_several_in_either_form() {
        let names = |text: &str| {
            let Contents { alloc_sets, jobs, .. } = parse(text, Words::AsTyped).unwrap();
            let all = alloc_sets.into_iter().chain(jobs);
            all.map(|it| (it.lines.first(), it.spec.name)).collect::<Vec<_>>()
        };
        let named = |all: &[(u64, &str)]| -> Vec<(u64, String)> {
            all.iter().map(|&(line, name)| (line, name.to_owned())).collect()
        };
        assert_eq!(names(JOB), named(&[(1, "web")]));
        let lists = "version: 1\njobs:\n- {name: in, priority: 1, alloc_set: set, limit: {cpu: 1}}\n\
             alloc_sets:\n- {name: set, priority: 1, limit: {cpu: 2}}\n";
        let all = format!("# two forms\n---\n{JOB}---\n# nothing\n---\n{lists}");
        assert_eq!(names(&all), named(&[(13, "set"), (3, "web"), (11, "in")]));
        assert_eq!(names(&all.replace('\n', "\r\n")), names(&all));
        assert_eq!(names(&all.replace('\n', "\r")), names(&all));
        assert_eq!(
            names(&format!("\u{feff}{all}")),
            names(&all),
            "a byte order mark is no content"
        );
        assert_eq!(names(r#"{"name": "json", "priority": 0, "limit": {}}"#), named(&[(1, "json")]));
    }

    #[test]
    fn what_is_wrong_is_named_by_line_and_field() {
        let problem = |text: &str| {
            let said = parse(text, Words::AsTyped).unwrap_err().to_string();
            assert!(!said.contains(char::is_control), "{said}");
            said
        };
        let is = |text: &str, expected: &str| assert_eq!(problem(text), expected, "{text}");
        is(&JOB.replace("50", "many"), "2: field `priority`: expected a whole number");
        is(
            &format!("{JOB}container: {{ ports: {{ http: 70000 }} }}\n"),
            "4: field `container.ports.http`: expected a port up to 65535",
        );
        is(&JOB.replace("1GiB", "-1"), "3: field `limit.ram`: \"-1\" is negative");
        let unknown = problem(&format!("{JOB}---\n{JOB}cuont: 3\n"));
        let expected = "8: field `cuont`: unknown field `cuont`, expected one of `name`, `user`,";
        assert!(unknown.starts_with(expected), "{unknown}");
        is("# nothing\n", "1: the file is empty");
        is("name: web\n", "1: missing field `priority`");
        is("- web\n", "1: expected names with values, such as `{ web: 80 }`");
        let unquoted = "name: web\nrun: { schedule: { cron: * * * * * } }\n";
        assert!(problem(unquoted).contains("needs quotes"), "{}", problem(unquoted));
        is("version: 2\n", "1: field `version`: version 2 is not supported, only 1");
        is("version: x\n", "1: field `version`: expected a whole number");
        let listed = "jobs:\n- name: web\n  priority: 1\n  limit: {cpu: x}\n";
        is(listed, "4: field `jobs[0].limit.cpu`: \"x\" is not a finite number");
        let value = "  constraints: [{attribute: a, op: '=', value: {}}]\n  limit: {}\n";
        is(
            &format!("jobs:\n- name: web\n  priority: 1\n{value}"),
            "4: field `jobs[0].constraints[0].value`: invalid type: map, expected a text, an integer or a \
             boolean",
        );
    }
}
