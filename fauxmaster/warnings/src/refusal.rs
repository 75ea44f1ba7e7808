//! The notes and warnings for which a run is refused, each as an error with the option for every reading.
//!
//! They are values first, because `fauxmaster describe` and a stored run of release 0.6 only state them.

use crate::note::Note;
use crate::problem::{Code, Field, Problem};
use crate::warning::Warning;

/// What confirms a run whose inputs are clear, but hardly what was meant.
const IF_LENIENT: &str = "; to go on like this, add {--lenient=true}";

/// The code of an error, and what it says after the sentence of its note or warning.
type Sequel = (Code, &'static str);

impl Note {
    /// Returns the error that a note about a file is, if its reader had to guess, or if files do not belong together.
    #[must_use]
    pub fn refusal(&self, file: &str, is_lenient: bool) -> Option<Problem> {
        self.sequel(is_lenient)?;
        Warning::ReadingDoubt { file: file.to_owned(), note: self.clone() }.refusal(is_lenient)
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "most notes state a fact")]
    const fn sequel(&self, is_lenient: bool) -> Option<Sequel> {
        use Code::{UnclearColumn, UnclearUnit, UnfitTrace};

        Some(match self {
            Self::LikelyColumn { is_amount: true, .. } => {
                (UnclearColumn, "; to leave it unread, add {--columns=<field>=-}")
            }
            Self::RivalColumn { is_amount: true, .. } => {
                (UnclearColumn, "; to keep {column:?}, add {--columns=<field>=<own_pasteable>}")
            }
            Self::UnknownUnit { .. } => (
                UnclearUnit,
                "; to keep this reading, add {--columns=<field>=<pasteable>:<assumed_unit>}",
            ),
            Self::UnreadUnit { .. } => {
                (UnclearUnit, "; to leave it unread, add {--columns=<field>=-}")
            }
            Self::DayNumbers { .. } => {
                (UnclearUnit, "; for seconds, add {--columns=<field>=<pasteable>:s}")
            }
            Self::DurationsInDays { .. } => {
                (UnclearUnit, "; for seconds, add {--columns=duration=<pasteable>:s}")
            }
            Self::OverrunLimits { is_unit_unclear: true, .. } => (
                UnclearUnit,
                "; for seconds, add {--columns=requested=<pasteable>:s}; for no limits, add {--columns=requested=-}",
            ),
            Self::PercentOfCore { .. } => (UnclearUnit, ""),
            Self::StepsAsJobs => {
                (UnclearColumn, "; dump JobID too, or if each row is a job, add {--columns=id=-}")
            }
            Self::RepeatedNodes { .. } => (
                UnclearColumn,
                ", or if no node is in two partitions, add {--columns=machine.name=-}",
            ),
            Self::UsageAboveMachines { .. } if !is_lenient => (
                UnclearUnit,
                "; state a unit with {--columns=usage.FIELD=COLUMN:UNIT}, or take the values as they are with {--lenient=true}",
            ),
            Self::UsageMissesJobs { .. } if !is_lenient => (UnfitTrace, IF_LENIENT),
            _ => return None,
        })
    }
}

impl Warning {
    /// Returns the error that a warning is, if it is about a guess, a missing assumption or an invalid result. `--lenient`
    /// confirms those for which there is no unit or value to state.
    #[must_use]
    pub fn refusal(&self, is_lenient: bool) -> Option<Problem> {
        let (code, sequel) = self.sequel(is_lenient)?;
        let mut fields = self.fields();
        fields.remove("code");
        fields.remove("note");
        let fields = fields.into_iter().map(|(name, value)| (name.into(), Field::Value(value)));
        let sentence = [&self.sentence(), sequel].concat();
        Some(Problem::new(code, sentence, fields.collect()).on_one_line())
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "most warnings state a fact")]
    const fn sequel(&self, is_lenient: bool) -> Option<Sequel> {
        use Code::{MissingOption, Other, Stuck, UnclearUnit, UnfitTrace, WarmUpTooLong};

        Some(match self {
            Self::TableDoubt { note, .. } | Self::ReadingDoubt { note, .. } => {
                return note.sequel(is_lenient);
            }
            Self::CarbonUnitAssumed { .. } => (
                UnclearUnit,
                "; for grams per kWh, add {--columns=carbon.intensity=<pasteable>:g/kWh}",
            ),
            Self::NoSpotMarket => {
                (MissingOption, "; give one of them, or confirm that with {--spot-rate=0}")
            }
            Self::EndedInWarmUp => (WarmUpTooLong, ", or count all of it with {--warm-up=0s}"),
            _ if is_lenient => return None,
            Self::SpeedsLikeThroughputs { .. } => {
                (UnclearUnit, "; if they are factors, add {--lenient=true}")
            }
            Self::NoAutoscaler => (
                MissingOption,
                ", although some are for rent; name an autoscaler, or do without them with {--lenient=true}",
            ),
            Self::MachinesWithoutPower => (
                UnfitTrace,
                ", although others state theirs; give them both, which may be 0, or confirm that with {--lenient=true}",
            ),
            Self::FailuresSwitchedOff | Self::InterruptionsSwitchedOff => (
                Stuck,
                ", which makes the result too good; keep work with {--checkpoint-interval}, end the replay with {--until}, \
                 or accept that with {--lenient=true}",
            ),
            Self::HookWithoutMarket { .. } => (MissingOption, IF_LENIENT),
            Self::SeriesEndsEarly { .. } => (UnfitTrace, IF_LENIENT),
            Self::CachedScoreDiffers { .. } | Self::CommandsRefused { .. } => (Other, IF_LENIENT),
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Spelling;

    #[test]
    fn a_guess_is_an_error_with_each_reading_even_if_lenient() {
        let [column, field, pasteable] = ["Sub mit", "submit", "Sub_mit"].map(str::to_owned);
        let note = Note::DayNumbers { column, field, pasteable, duration: None };

        let problem = note.refusal("jobs.csv", true).unwrap();
        assert_eq!(problem.code(), Code::UnclearUnit);
        let fields = problem.fields();
        assert_eq!([&fields["file"], &fields["column"]], ["jobs.csv", "Sub mit"]);
        let text = problem.text(Spelling::Python);
        for unit in ["serial", "s"] {
            assert!(text.contains(&format!(r#"columns="submit=Sub_mit:{unit}""#)), "{text}");
        }
    }

    #[test]
    fn a_fact_is_no_error_and_neither_is_what_lenient_confirms() {
        assert_eq!(Note::RowOfUnits.refusal("jobs.csv", false), None);
        assert_eq!(Warning::MachinesWithoutPrice.refusal(false), None);
        assert_eq!(Warning::NoAutoscaler.refusal(true), None);
        let problem = Warning::NoAutoscaler.refusal(false).unwrap();
        assert_eq!(problem.options(), ["autoscaler", "lenient"]);
    }
}
