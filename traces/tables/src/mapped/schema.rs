//! Kinds of tables, their fields, and the column names that stand for these.

use super::choice::Choice;
use super::units::{Kind, Unit};
use crate::rows::{KNOWN_NAME_BYTES_MAX, plain};

/// For each prefix in `--columns`, the usual names of that table's sheet in a workbook.
const SHEET_NAMES: [(&str, &str); 7] = [
    ("", "jobs"),
    ("machine.", "machines nodes hosts"),
    ("catalogue.", "catalogue catalog prices"),
    ("carbon.", "carbon"),
    ("spot.", "spot"),
    ("speeds.", "speeds"),
    ("usage.", "usage"),
];

/// A kind of table.
pub struct Schema {
    /// What its fields begin with in `--columns`, such as `machine.`.
    pub prefix: &'static str,
    /// The first field is the one that names a row.
    pub fields: &'static [Field],
    /// Groups of fields. A table needs one field of each group.
    pub required: &'static [&'static [usize]],
    /// Fields that a row of totals adds up.
    pub summed: &'static [usize],
    /// Whether a row of totals would pass for a row of data, so that its label alone has to decide.
    pub is_inventory: bool,
    /// Whether its amounts are measured and not requested, so that a column such as `mem_used` may hold one.
    pub has_measured_amounts: bool,
    /// Whether an unread column of numbers may be a setting that tells rows apart, as the batch size of a speed does.
    pub has_numeric_settings: bool,
    /// The layouts of known programs and providers.
    pub layouts: &'static [KnownLayout],
    /// The table that this one accompanies. A sheet with the required columns of that table is not taken for this one.
    pub main_table: Option<&'static Self>,
}

/// The columns of a file that a certain program or provider writes.
#[derive(PartialEq, Eq)]
pub struct KnownLayout {
    /// Columns that identify the layout. A name in capitals matches only itself.
    pub signature: &'static [&'static str],
    /// Defaults of `--columns`, without a prefix, each for a table that has its column.
    pub columns: &'static [&'static str],
}

/// A field that a table may have. Its lists of names have blanks between the names, which are written as [`plain`] has them.
#[derive(Clone, Copy)]
pub struct Field {
    /// The name in `--columns`, without the prefix.
    pub name: &'static str,
    pub(crate) kind: Kind,
    /// Usual names of its column, the likeliest first.
    pub usual: &'static str,
    /// Names that may well mean something else, so that such a column is taken only if all its values can be read.
    tentative: &'static str,
    /// Words that make an unread column look like this field. A word after `=` has to be the whole name.
    pub(super) likely_words: &'static str,
}

/// How well a column's name fits a field.
#[derive(Clone, Copy)]
pub(super) struct NameMatch {
    pub(super) is_tentative: bool,
    /// 0 is the best.
    pub(super) rank: usize,
    pub(super) unit: Option<Unit>,
}

impl Schema {
    /// The defaults, which each kind of table completes.
    pub const PLAIN: Self = Self {
        prefix: "",
        fields: &[],
        required: &[],
        summed: &[],
        is_inventory: false,
        has_measured_amounts: false,
        has_numeric_settings: false,
        layouts: &[],
        main_table: None,
    };

    /// Returns the choices that are about this table, without their prefix.
    pub(crate) fn own<'a>(
        &self,
        choices: &'a [Choice<'a>],
    ) -> impl Iterator<Item = Choice<'a>> + use<'a> {
        let prefix = self.prefix;
        choices.iter().filter_map(move |choice| {
            let field = choice.field.strip_prefix(prefix).filter(|field| !field.contains('.'))?;
            Some(Choice { field, ..*choice })
        })
    }

    pub(super) fn is_sheet_of_another(&self, sheet: &str) -> bool {
        let sheet = plain(sheet);
        SHEET_NAMES.iter().any(|(prefix, names)| {
            *prefix != self.prefix && names.split(' ').any(|name| name == sheet)
        })
    }
}

impl KnownLayout {
    pub(super) fn fits(&self, columns: &[String]) -> bool {
        self.signature.iter().all(|name| {
            let ignores_case = name.contains(char::is_lowercase);
            columns
                .iter()
                .any(|column| column == name || ignores_case && plain(column) == plain(name))
        })
    }
}

impl Field {
    /// Makes a field whose column has one of the `usual` names.
    pub const fn new(name: &'static str, kind: Kind, usual: &'static str) -> Self {
        Self { name, kind, usual, tentative: "", likely_words: "" }
    }

    /// Adds names whose columns are taken only if all their values can be read.
    pub const fn or_tentatively(self, tentative: &'static str) -> Self {
        Self { tentative, ..self }
    }

    /// Adds words that make an unread column look like this field.
    pub const fn suggested_by(self, likely_words: &'static str) -> Self {
        Self { likely_words, ..self }
    }

    /// Does the same as [`Field::matches`] for the amount of a resource, without the brackets at the end of the name.
    pub(super) fn matches_before_brackets(&self, column: &str) -> Option<NameMatch> {
        let (name, _) = column.split_once(['(', '['])?;
        self.matches(name).filter(|_| matches!(self.kind, Kind::Devices | Kind::Bytes))
    }

    /// Compares a column's name, which may end with a unit, with the field's names.
    pub(super) fn matches(&self, column: &str) -> Option<NameMatch> {
        let header = Some(column).filter(|column| column.len() <= KNOWN_NAME_BYTES_MAX)?;
        let column = plain(header);
        let usual_count = self.usual.split_whitespace().count();
        let names = self.usual.split_whitespace().chain(self.tentative.split_whitespace());
        names.enumerate().find_map(|(rank, name)| {
            let suffix = column.strip_prefix(name)?;
            let unit = match suffix {
                "" => None,
                unit => Some(
                    self.kind.unit(unit).or_else(|| self.kind.unit(unit.strip_prefix("in")?))?,
                ),
            };
            // `prices` and `price_min` are no rates.
            if matches!(self.kind, Kind::Price | Kind::Speed)
                && matches!(unit, Some(("s" | "min" | "d", _)))
                && !is_quotient(header)
            {
                return None;
            }
            let is_tentative = rank >= usual_count || unit.is_some() && self.kind.is_real();
            Some(NameMatch { is_tentative, rank, unit })
        })
    }
}

/// Returns whether a column has one of the usual names, or one that somebody chose.
pub fn is_known(fields: &[Field], choices: &[Choice<'_>], column: &str) -> bool {
    fields.iter().any(|field| field.matches(column).is_some())
        || choices
            .iter()
            .any(|choice| choice.column != "-" && plain(choice.column) == plain(column))
}

/// Whether a name has `/` or the word "per".
pub(super) fn is_quotient(name: &str) -> bool {
    name.contains('/') || words(name).iter().any(|word| word == "per")
}

/// Splits a name such as `ReqCPUs (total)` into its words, in lower case.
pub fn words(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut follows_lower_case = false;
    for letter in name.chars() {
        if follows_lower_case && letter.is_uppercase() {
            spaced.push(' ');
        }
        spaced.push(if letter.is_alphanumeric() { letter } else { ' ' });
        follows_lower_case = letter.is_lowercase();
    }
    spaced.split_whitespace().map(str::to_lowercase).collect()
}
