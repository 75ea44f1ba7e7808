//! An error as a value, with a code and named fields, whose options each front end spells in its own way.

use std::borrow::Cow;
use std::fmt;

use serde::Serialize;
use serde_json::{Map, Value};

use crate::note::Note;
use crate::words::{Spelling, fill, one_line};

/// The kind of a [`Problem`].
///
/// Users' scripts have the names of the variants in snake case, so never rename one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Code {
    /// There is no such option.
    UnknownOption,
    /// The value of an option is malformed, out of range, or names something that does not exist.
    BadValue,
    /// Another option is needed.
    MissingOption,
    /// An option does not go with another option, with the policy or with the command.
    Conflict,
    /// An option does not apply to this trace, or the trace lacks what is asked of it.
    UnfitTrace,
    /// The replay would end within its warm-up.
    WarmUpTooLong,
    /// The trace does not state its machines.
    NoMachines,
    /// The trace does not state its machines, but they can be inferred from its jobs.
    InferableMachines,
    /// A table lacks a column, or has several that fit.
    UnclearColumn,
    /// The unit of a column is missing or unknown.
    UnclearUnit,
    /// A date could have its day or its month first.
    AmbiguousDate,
    /// The source of a trace names no known format.
    UnknownFormat,
    /// The source of a trace lacks what its format needs.
    BadSource,
    /// A file or folder cannot be read at all.
    Unreadable,
    /// A file is damaged or ends early.
    BrokenOff,
    /// A line, row or entry of a file is wrong.
    BadRow,
    /// A field of a file is wrong.
    BadField,
    /// The trace has no machine or no job.
    EmptyTrace,
    /// The work would pass a limit of memory, size or time.
    TooLarge,
    /// A replay makes no progress.
    Stuck,
    /// None of the above.
    Other,
}

/// An error, or a part of its sentence. [`problem!`](crate::problem!) makes one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem(Box<Parts>);

/// Boxed, because the readers return a `Result` for each field of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Parts {
    code: Code,
    sentence: Cow<'static, str>,
    fields: Vec<(Cow<'static, str>, Field)>,
}

/// A field of a [`Problem`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Field {
    /// A number, a text or a list.
    Value(Value),
    /// A cause, or a part of the sentence.
    Inner(Problem),
}

/// What can be a field of a [`Problem`].
pub trait ToField {
    /// Returns a copy as a field.
    fn to_field(&self) -> Field;
}

impl<T: Serialize + ?Sized> ToField for T {
    fn to_field(&self) -> Field {
        Field::Value(serde_json::to_value(self).unwrap_or_default())
    }
}

impl ToField for Problem {
    fn to_field(&self) -> Field {
        Field::Inner(self.clone())
    }
}

/// Makes a [`Problem`] of a [`Code`], a sentence and its fields. A part of a sentence needs no code.
///
/// The sentence has the placeholders of a warning, such as `{name}` and `{--option=<name>}`. It does not compile if it names
/// a field that is not given.
///
/// ```text
/// problem!(BadValue, "{--weights} names {user} twice", user = weight.user)
/// ```
#[macro_export]
macro_rules! problem {
    (@field $name:ident) => { $name };
    (@field $name:ident $value:expr) => { $value };
    ($sentence:literal $($fields:tt)*) => { $crate::problem!(Other, $sentence $($fields)*) };
    ($code:ident, $sentence:literal $(, $name:ident $(= $value:expr)?)* $(,)?) => {{
        const _: () = assert!(
            $crate::names_only($sentence, &[$(stringify!($name)),*]),
            "the sentence names a field that is not given"
        );
        $crate::Problem::new($crate::Code::$code, $sentence, vec![$({
            use $crate::ToField as _;
            (stringify!($name).into(), $crate::problem!(@field $name $($value)?).to_field())
        }),*])
    }};
}

/// Whether each placeholder of a sentence is an option or one of these fields.
#[must_use]
pub const fn names_only(sentence: &str, fields: &[&str]) -> bool {
    let (mut rest, mut is_in_braces) = (sentence.as_bytes(), false);
    while let [first, after @ ..] = rest {
        is_in_braces = *first == b'{' || is_in_braces && *first != b'}';
        let opens_field = is_in_braces && matches!(first, b'{' | b'<');
        if opens_field && !matches!(after, [b'-', b'-', ..]) && !begins_with_field(after, fields) {
            return false;
        }
        rest = after;
    }
    !is_in_braces
}

const fn begins_with_field(text: &[u8], fields: &[&str]) -> bool {
    let [field, others @ ..] = fields else { return false };
    let (mut name, mut rest) = (field.as_bytes(), text);
    while let ([wanted, more_wanted @ ..], [found, more_found @ ..]) = (name, rest)
        && *wanted == *found
    {
        (name, rest) = (more_wanted, more_found);
    }
    name.is_empty() && matches!(rest, [b'}' | b':' | b'>', ..]) || begins_with_field(text, others)
}

impl Problem {
    /// Prefer [`problem!`](crate::problem!), which checks the sentence.
    #[must_use]
    pub fn new(
        code: Code,
        sentence: impl Into<Cow<'static, str>>,
        fields: Vec<(Cow<'static, str>, Field)>,
    ) -> Self {
        Self(Box::new(Parts { code, sentence: sentence.into(), fields }))
    }

    /// Takes a part of a sentence that has no fields, such as `{--scale} or {--auto-limits}`.
    #[must_use]
    pub fn of_options(sentence: &'static str) -> Self {
        Self::new(Code::Other, sentence, Vec::new())
    }

    fn inner(&self) -> impl Iterator<Item = &Self> {
        self.0.fields.iter().filter_map(|(_, field)| match field {
            Field::Inner(inner) => Some(inner),
            Field::Value(_) => None,
        })
    }

    /// Returns the code of the innermost cause that has one.
    #[must_use]
    pub fn code(&self) -> Code {
        self.inner().map(Self::code).find(|&code| code != Code::Other).unwrap_or(self.0.code)
    }

    /// Returns the fields with those of all causes. Of two with the same name, that of the cause is kept.
    ///
    /// A place is taken whole: if a cause names a `file`, the `line` and the `field` are that file's, or absent.
    #[must_use]
    pub fn fields(&self) -> Map<String, Value> {
        let own = self.0.fields.iter().filter_map(|(name, field)| match field {
            Field::Value(value) => Some((name.to_string(), value.clone())),
            Field::Inner(_) => None,
        });
        let of_causes: Map<String, Value> = self.inner().flat_map(Self::fields).collect();
        let is_replaced = of_causes.contains_key("file");
        let kept =
            own.filter(|(name, _)| !(is_replaced && matches!(name.as_str(), "line" | "field")));
        kept.chain(of_causes).collect()
    }

    /// Returns the names of the options in the sentence, such as `warm-up`: each once, and in their order.
    #[must_use]
    pub fn options(&self) -> Vec<String> {
        let mut named: Vec<String> = Vec::new();
        for placeholder in self.0.sentence.split('{').skip(1).filter_map(|it| it.split('}').next())
        {
            let (name, form) = placeholder.split_once(':').unwrap_or((placeholder, ""));
            match self.0.fields.iter().find(|(own, _)| own == name) {
                None => named.extend(placeholder.strip_prefix("--").map(str::to_owned)),
                Some((_, Field::Inner(inner))) => named.extend(inner.options()),
                Some((_, Field::Value(value))) if form == "--" => {
                    let items = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
                    named.extend(items.iter().filter_map(Value::as_str).map(str::to_owned));
                }
                Some((_, Field::Value(_))) => {}
            }
        }

        let mut names = Vec::new();
        for name in named.iter().filter_map(|option| option.split('=').next()).map(str::to_owned) {
            if !names.contains(&name) {
                names.push(name);
            }
        }
        names
    }

    /// Returns the sentence for a front end.
    #[must_use]
    pub fn text(&self, spelling: Spelling) -> String {
        let values = self.0.fields.iter().map(|(name, field)| match field {
            Field::Value(value) => (name.to_string(), value.clone()),
            Field::Inner(inner) => (name.to_string(), inner.text(spelling).into()),
        });
        fill(&self.0.sentence, &[values.collect()], spelling)
    }

    /// Replaces the control characters in all texts, which may repeat what a file says and must not reach a terminal.
    #[must_use]
    pub fn on_one_line(mut self) -> Self {
        fn clean(value: Value) -> Value {
            match value {
                Value::String(text) => one_line(&text).into(),
                Value::Array(items) => items.into_iter().map(clean).collect(),
                Value::Null | Value::Bool(_) | Value::Number(_) | Value::Object(_) => value,
            }
        }
        let fields = self.0.fields.into_iter().map(|(name, field)| match field {
            Field::Value(value) => (name, Field::Value(clean(value))),
            Field::Inner(inner) => (name, Field::Inner(inner.on_one_line())),
        });
        self.0.fields = fields.collect();
        self
    }
}

/// Writes the sentence for the command line.
impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text(Spelling::CommandLine))
    }
}

impl std::error::Error for Problem {}

/// Takes a text that names no option, as the field `reason`.
impl From<String> for Problem {
    fn from(reason: String) -> Self {
        problem!("{reason}", reason)
    }
}

impl From<&str> for Problem {
    fn from(reason: &str) -> Self {
        reason.to_owned().into()
    }
}

impl From<&String> for Problem {
    fn from(reason: &String) -> Self {
        reason.clone().into()
    }
}

/// An empty part of a sentence.
impl Default for Problem {
    fn default() -> Self {
        problem!("")
    }
}

impl From<Note> for Problem {
    fn from(note: Note) -> Self {
        let fields = note.values().into_iter().map(|(name, it)| (name.into(), Field::Value(it)));
        Self::new(Code::Other, note.sentence(), fields.collect())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn nested() -> Problem {
        let cause = problem!(
            UnclearUnit,
            "{column:?} has no unit: add {--columns=ram=<column>:GiB}, or {options:--}",
            column = "mem --for {x}",
            options = ["lenient=true", "from", "columns"]
        );
        problem!(BadValue, "{--usage}: {file}:{line}: {cause}", file = "a\n.csv", line = 3, cause)
    }

    #[test]
    fn each_front_end_spells_the_options_and_leaves_the_users_text() {
        let problem = nested().on_one_line();
        assert_eq!(
            problem.to_string(),
            r#"--usage: a .csv:3: "mem --for {x}" has no unit: add --columns ram=mem --for {x}:GiB, or --lenient, --from, --columns"#
        );
        assert_eq!(
            problem.text(Spelling::Python),
            r#"usage: a .csv:3: "mem --for {x}" has no unit: add columns="ram=mem --for {x}:GiB", or lenient=True, from_, columns"#
        );
    }

    #[test]
    fn a_problem_has_the_code_the_fields_and_the_options_of_its_cause() {
        let problem = nested();
        assert_eq!(problem.code(), Code::UnclearUnit);
        assert_eq!(problem.options(), ["usage", "columns", "lenient", "from"]);
        let fields = problem.fields();
        assert_eq!((&fields["line"], &fields["column"]), (&json!(3), &json!("mem --for {x}")));

        let cause = problem!("{file}: it is empty", file = "b.csv");
        let outer = problem!("{file}:{line}: {cause}", file = "a.yaml", line = 2, cause);
        assert_eq!(Value::from(outer.fields()), json!({ "file": "b.csv" }));

        let plain = problem!(BadRow, "{cause}", cause = Problem::from("see --help"));
        assert_eq!((plain.code(), plain.options()), (Code::BadRow, Vec::new()));
    }

    #[test]
    fn the_value_true_of_a_user_is_no_flag() {
        let problem = problem!("{--cluster=<value>}: {--lenient=true}", value = "true");
        assert_eq!(problem.to_string(), "--cluster true: --lenient");
        assert_eq!(problem.text(Spelling::Python), r#"cluster="true": lenient=True"#);
    }

    #[test]
    fn a_sentence_may_name_only_its_fields() {
        assert!(names_only("{a} < {ab:?} {--x=<a>h} {--y}", &["ab", "a"]));
        for sentence in ["{ab}", "{--x=<b>}", "{}", "{a"] {
            assert!(!names_only(sentence, &["a"]), "{sentence}");
        }
    }
}
