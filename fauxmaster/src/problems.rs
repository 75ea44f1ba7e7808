//! Turns any error of the laboratory into a [`Problem`], from which Python and studies take its code and its options.

use std::error::Error;
use std::fmt::Display;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use replay::Failure;
use traces::TraceError;
use warnings::{Code, Problem, ToField, problem};

use crate::CompactError;

/// Returns an error with all its causes as one problem. On the command line, it reads as `{error:#}` does.
#[must_use]
pub fn problem_of(error: &anyhow::Error) -> Problem {
    let links = error.chain().rev().map(of_link);
    links
        .reduce(|cause, context| problem!("{context}: {cause}", context, cause))
        .unwrap_or_default()
}

fn of_link(link: &(dyn Error + 'static)) -> Problem {
    if let Some(problem) = link.downcast_ref::<Problem>() {
        problem.clone()
    } else if let Some(error) = link.downcast_ref::<TraceError>() {
        error.clone().into()
    } else if let Some(Failure::Stopped(problem)) = link.downcast_ref() {
        problem.clone()
    } else if let Some(error) = link.downcast_ref::<CompactError>() {
        let is_allowance = matches!(error, CompactError::Allowance(_));
        coded(if is_allowance { Code::BadValue } else { Code::UnfitTrace }, error)
    } else {
        link.to_string().into()
    }
}

/// Gives a code to an error that names no option.
pub(crate) fn coded(code: Code, error: impl Display) -> Problem {
    Problem::new(code, "{reason}", vec![("reason".into(), error.to_string().to_field())])
}

/// Says which option an error is about. Unlike a `context` of `anyhow`, this keeps the option as data.
pub trait OfOption<T> {
    /// Puts an option, such as `policy`, before the error.
    ///
    /// # Errors
    /// If this is an error.
    fn of_option(self, option: &str) -> Result<T, Problem>;
}

impl<T, E: Into<anyhow::Error>> OfOption<T> for Result<T, E> {
    fn of_option(self, option: &str) -> Result<T, Problem> {
        self.map_err(|error| {
            problem!(BadValue, "{option:--}: {cause}", option, cause = problem_of(&error.into()))
        })
    }
}

/// Returns the parser's refusal of options that do not come from a command line.
#[must_use]
pub fn problem_of_usage(error: &clap::Error) -> Problem {
    let texts = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => vec![text.as_str()],
        Some(ContextValue::Strings(texts)) => texts.iter().map(String::as_str).collect(),
        _ => Vec::new(),
    };
    // clap has an option as `--name <VALUE>`.
    let names = |kind| -> Vec<&str> {
        let words = texts(kind).into_iter().filter_map(|it| it.split([' ', '=', '[', '.']).next());
        words.map(|word| word.trim_start_matches('-')).collect()
    };
    let (option, value) =
        (names(ContextKind::InvalidArg).concat(), texts(ContextKind::InvalidValue).concat());
    let invalid = |cause: Problem| {
        problem!(
            BadValue,
            "invalid value '{value}' for '{option:--}': {cause}",
            value,
            option,
            cause
        )
    };

    match (error.kind(), error.source()) {
        (ErrorKind::ValueValidation, Some(cause)) => invalid(of_link(cause)),
        (ErrorKind::InvalidValue, _) => invalid(match texts(ContextKind::ValidValue) {
            values if values.is_empty() => "a value is needed".into(),
            values => problem!("the possible values are {values}", values),
        }),
        (ErrorKind::TooManyValues, _) => invalid("it is either on or off".into()),
        (ErrorKind::UnknownArgument, _) => {
            let tip = match names(ContextKind::SuggestedArg).first() {
                Some(similar) => problem!("; did you mean '{similar:--}'?", similar),
                None => Problem::default(),
            };
            problem!(UnknownOption, "there is no option '{option:--}'{tip}", option, tip)
        }
        (ErrorKind::ArgumentConflict, _) => match names(ContextKind::PriorArg) {
            others if others == [&option] => {
                problem!(Conflict, "'{option:--}' is given twice", option)
            }
            others => problem!(
                Conflict,
                "'{option:--}' cannot be used with '{others:--}'",
                option,
                others
            ),
        },
        (ErrorKind::MissingRequiredArgument, _) => {
            problem!(
                MissingOption,
                "this also needs {missing:--}",
                missing = names(ContextKind::InvalidArg)
            )
        }
        (kind, _) => problem!(BadValue, "{option:--}: {reason}", option, reason = kind.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use anyhow::Context;
    use clap::Args;
    use warnings::Spelling;

    use super::*;
    use crate::run::RunConfig;

    #[test]
    fn causes_keep_their_code_and_fields_under_any_context() {
        let problem = problem!("add {--lenient=true}");
        let wrong = TraceError::Row { file: "week --at work.csv".to_owned(), line: 7, problem };
        let error = Err::<(), _>(wrong).context("at first").of_option("usage").context("then");
        let error = error.unwrap_err();

        let problem = problem_of(&error);
        assert_eq!(problem.to_string(), format!("{error:#}"));
        assert_eq!(
            problem.text(Spelling::Python),
            "then: usage: at first: week --at work.csv:7: add lenient=True"
        );
        assert_eq!(problem.code(), Code::BadRow);
        assert_eq!(problem.options(), ["usage", "lenient"]);
        assert_eq!(problem.fields()["line"], 7);
    }

    #[test]
    fn the_parsers_refusals_name_their_options() {
        let check = |arguments: &[&str], code: Code, expected: &str| {
            let parser = RunConfig::augment_args(clap::Command::new("replay").no_binary_name(true));
            let problem = problem_of_usage(&parser.try_get_matches_from(arguments).unwrap_err());
            let text = problem.text(Spelling::Python);
            assert!(text.starts_with(expected), "{text}");
            assert_eq!(problem.code(), code, "{text}");
        };

        check(&["--warm-up=--soon"], Code::BadValue, "invalid value '--soon' for 'warm_up': ");
        let possible = "invalid value 'x' for 'start': the possible values are ";
        check(&["--start=x"], Code::BadValue, possible);
        check(&["--oracle=2"], Code::BadValue, "invalid value '2' for 'oracle': it is either on");
        let unknown = "there is no option 'warm_upp'; did you mean 'warm_up'?";
        check(&["--warm-upp=1h"], Code::UnknownOption, unknown);
        check(&["--for=1h", "--for=2h"], Code::Conflict, "'for_' is given twice");
    }
}
