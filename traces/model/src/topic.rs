//! What a finding that counts nothing says about a file.

/// The topic of a note about how a file is read. The released `Finding` has no field for it, so each topic has a `note` of
/// its own, as a narrower case of a kind of finding does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Topic {
    /// How many machines or machine types there are, and their sizes.
    Totals,
    /// Which column holds which field.
    Columns,
    /// Which columns are not read.
    UnreadColumns,
    /// The date at which the trace's clock begins.
    Clock,
    /// The format in which the file is read.
    Format,
    /// Any other choice or assumption of the reader.
    Reading,
}

impl Topic {
    const ALL: [Self; 6] = [
        Self::Totals,
        Self::Columns,
        Self::UnreadColumns,
        Self::Clock,
        Self::Format,
        Self::Reading,
    ];

    /// Returns the topic whose findings have this note.
    pub(crate) fn of(note: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|topic| topic.note() == note)
    }

    pub(crate) const fn note(self) -> &'static str {
        match self {
            Self::Totals => "how the file is read: its totals",
            Self::Columns => "how the file is read: its columns",
            Self::UnreadColumns => "how the file is read: its unread columns",
            Self::Clock => "how the file is read: its clock",
            Self::Format => "how the file is read: its format",
            Self::Reading => "how the file is read",
        }
    }

    /// Returns the stable name of the topic in JSON.
    #[must_use]
    pub const fn code(self) -> &'static str {
        match self {
            Self::Totals => "totals",
            Self::Columns => "columns",
            Self::UnreadColumns => "unread_columns",
            Self::Clock => "clock",
            Self::Format => "format",
            Self::Reading => "reading",
        }
    }
}
