//! What the columns of `sacct` hold. That finds a header, the end of free text, and the columns of a dump without a header.
//!
//! Source: sacct(1).

use traces_tables::mapped::units;
use traces_tables::rows::plain;

/// What a column holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Content {
    Id,
    Date,
    Count,
    Span,
    /// Another value that begins with a digit.
    Amount,
    State,
    Resources,
    Word,
    /// A list that has blanks only in `None assigned`.
    List,
    /// Text of a user's, which may have bars and line breaks.
    Free,
    Unknown,
}

const CONTENTS: [(Content, &str); 10] = [
    (Content::Id, "jobid jobidraw"),
    (Content::Date, "submit eligible start end"),
    (Content::Count, "nnodes ncpus alloccpus reqcpus allocnodes reqnodes ntasks"),
    (Content::Span, "elapsed timelimit suspended"),
    (Content::Amount, "uid gid priority exitcode elapsedraw timelimitraw reqmem cputime totalcpu"),
    (Content::State, "state"),
    (Content::Resources, "alloctres reqtres"),
    (Content::Word, "user group account partition qos cluster"),
    (Content::List, "nodelist reqgres allocgres"),
    (
        Content::Free,
        "jobname constraints comment admincomment systemcomment workdir submitline extra container stdin stdout stderr wckey",
    ),
];

const STATES: &str = "BOOT_FAIL CANCELLED COMPLETED COMPLETING DEADLINE FAILED NODE_FAIL OUT_OF_MEMORY PENDING PREEMPTED \
    REQUEUED RESIZING REVOKED RUNNING SUSPENDED TIMEOUT";

/// Words for a time that has not come, or has no bound.
const NO_VALUES: [&str; 6] = ["", "Unknown", "None", "UNLIMITED", "Partition_Limit", "INVALID"];

/// Columns that programs ask for without a header: those of Open XDMoD, and of our manual.
const KNOWN_LAYOUTS: [&str; 3] = [
    "JobID JobIDRaw Cluster Partition QOS Account Group GID User UID Submit Eligible Start End Elapsed ExitCode State \
     NNodes NCPUS ReqCPUS ReqMem ReqTRES AllocTRES Timelimit NodeList JobName",
    "JobID User Partition Submit Start End Elapsed State NNodes NCPUS ReqMem ReqTRES AllocTRES Timelimit NodeList",
    "JobID User Account Partition Submit Eligible Start End Elapsed State NNodes NCPUS ReqMem ReqTRES AllocTRES Timelimit \
     NodeList",
];

impl Content {
    pub(super) fn of(name: &str) -> Self {
        let name = plain(name);
        CONTENTS
            .iter()
            .find(|it| it.1.split(' ').any(|it| it == name))
            .map_or(Self::Unknown, |it| it.0)
    }

    /// Whether such a column may have this value.
    pub(super) fn allows(self, text: &str) -> bool {
        let has_only = |signs: &str| {
            text.starts_with(|it: char| it.is_ascii_digit())
                && text.chars().all(|it| it.is_ascii_digit() || signs.contains(it))
        };
        let is_none = NO_VALUES.contains(&text);
        match self {
            Self::Id => {
                has_only("_+-[],%:") || text.split_once('.').is_some_and(|it| Self::Id.allows(it.0))
            }
            Self::Date => is_none || text.len() >= 8 && has_only("-:T./ +Z"),
            Self::Count => is_none || has_only(".K"),
            Self::Span => is_none || text.contains(':') && has_only("-:."),
            Self::Amount => is_none || has_only("-:.KMGTnc?"),
            Self::State => STATES.split(' ').any(|it| text.starts_with(it)),
            Self::Resources => text.is_empty() || text.contains('='),
            Self::Word => !text.contains(char::is_whitespace),
            Self::List | Self::Free | Self::Unknown => true,
        }
    }
}

/// Whether these fields are a header.
pub(super) fn is_header<'a>(fields: impl Iterator<Item = &'a str>) -> bool {
    fields.filter(|it| Content::of(it) != Content::Unknown).count() >= 2
}

fn is_date(text: &str) -> bool {
    text.len() >= 19 && text.as_bytes()[10] == b'T' && units::instant(text, None).is_ok()
}

/// Whether a line of bars is a row, by its dates and its state.
pub(super) fn is_row(line: &str) -> bool {
    line.split('|').filter(|it| is_date(it)).count() >= 2
        && line.split('|').any(|it| Content::State.allows(it))
}

/// Names the columns of rows without a header, as far as their values leave no doubt. The others are `column1` and so on.
pub(super) fn infer(rows: &[Vec<&str>]) -> Vec<String> {
    let width = rows.first().map_or(0, Vec::len);
    let all = |at: usize, is_it: &dyn Fn(&str) -> bool| rows.iter().all(|row| is_it(row[at]));
    let any = |at: usize, is_it: &dyn Fn(&str) -> bool| rows.iter().any(|row| is_it(row[at]));
    let holds = |at, content: Content| {
        all(at, &|it| content.allows(it)) && (content != Content::Date || any(at, &is_date))
    };
    for layout in KNOWN_LAYOUTS.map(|it| it.split_whitespace().collect::<Vec<_>>()) {
        if layout.len() == width
            && layout.iter().enumerate().all(|(at, it)| holds(at, Content::of(it)))
        {
            return layout.into_iter().map(str::to_owned).collect();
        }
    }
    let of = |content| {
        (0..width)
            .filter(|&at| holds(at, content) && any(at, &|it| !NO_VALUES.contains(&it)))
            .collect::<Vec<_>>()
    };
    let mut names: Vec<String> = (1..=width).map(|it| format!("column{it}")).collect();
    let mut name = |columns: &[usize], own: &[&str]| {
        columns
            .iter()
            .zip(own)
            .filter(|_| columns.len() == own.len())
            .for_each(|(&at, own)| names[at] = (*own).to_owned());
    };
    // Dates follow one another in time. Equal ones are taken in the order of their columns.
    let mut dates = of(Content::Date);
    let complete: Vec<_> =
        rows.iter().filter(|row| dates.iter().all(|&at| is_date(row[at]))).collect();
    let us = |row: &Vec<&str>, at: usize| units::instant(row[at], None).map_or(0, i128::from);
    dates.sort_by_key(|&at| complete.iter().map(|row| us(row, at)).sum::<i128>());
    name(&dates, &["Submit", "Start", "End"]);
    name(&dates, &["Submit", "Eligible", "Start", "End"]);
    let is_elapsed = |&at: &usize| {
        let [.., start, end] = dates[..] else { return false };
        let fits = |row: &&&Vec<&str>| {
            units::duration(row[at]) == Some((us(row, end) - us(row, start)) as f64)
        };
        complete.iter().filter(fits).count() * 10 >= complete.len() * 9
    };
    let (elapsed, mut limits): (Vec<usize>, Vec<usize>) =
        of(Content::Span).into_iter().partition(is_elapsed);
    limits.retain(|&at| {
        all(at, &|it| NO_VALUES.contains(&it) || it.len() >= 8 && it.ends_with(":00"))
    });
    name(&elapsed[..elapsed.len().min(1)], &["Elapsed"]);
    name(&limits, &["Timelimit"]);
    name(&of(Content::State), &["State"]);
    let mut resources = of(Content::Resources);
    resources.retain(|&at| any(at, &|it| it.contains("cpu=")));
    // Only what is allocated is empty for a job that waits.
    resources.sort_by_key(|&at| any(at, &str::is_empty));
    name(&resources, &["AllocTRES"]);
    name(&resources, &["ReqTRES", "AllocTRES"]);
    let ids = of(Content::Id);
    let (first, counts) = ids.split_at(usize::from(ids.first() == Some(&0)));
    name(first, &["JobID"]);
    if resources.is_empty() {
        name(counts, &["NCPUS"]);
    }
    let is_list = |it: &str| {
        it == "None assigned" || it.ends_with(']') && it.starts_with(char::is_alphabetic)
    };
    name(&(0..width).filter(|&at| any(at, &is_list)).collect::<Vec<_>>(), &["NodeList"]);
    names
}
