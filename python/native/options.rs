//! Options with the checks of the command line, and errors that name them as keywords.

use clap::{Args, Parser};
use fauxmaster::problems::{problem_of, problem_of_usage};
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use serde_json::json;
use warnings::Spelling;

/// The options of a command, without its name.
#[derive(Parser)]
#[command(name = "fauxmaster", no_binary_name = true, disable_help_flag = true)]
struct Options<T: Args> {
    #[command(flatten)]
    options: T,
}

/// Reads options that are written as `--name=value`.
///
/// # Errors
/// If an option is unknown or has a wrong value.
pub(crate) fn read<T: Args>(given: &[String]) -> PyResult<T> {
    let parsed = Options::try_parse_from(given).map_err(|error| wrong(problem_of_usage(&error)))?;
    Ok(parsed.options)
}

/// Makes a `ValueError` with the attributes `code`, `options` and `fields` of an error from the library.
pub(crate) fn wrong(error: impl Into<anyhow::Error>) -> PyErr {
    let problem = problem_of(&error.into());
    let options: Vec<String> =
        problem.options().iter().map(|name| Spelling::Python.option(name)).collect();
    let attributes =
        json!({ "code": problem.code(), "options": options, "fields": problem.fields() });
    let raised = PyValueError::new_err(problem.text(Spelling::Python));
    let added = Python::attach(|py| {
        let attributes = py.import("json")?.call_method1("loads", (attributes.to_string(),))?;
        raised.value(py).setattr("__dict__", attributes)
    });
    added.err().unwrap_or(raised)
}
