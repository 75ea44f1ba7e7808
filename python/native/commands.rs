//! The programs `fauxmaster` and `experiments` within this interpreter. `_commands.py` is the other half.

use std::ffi::OsString;
use std::panic::catch_unwind;
use std::path::Path;
use std::process::ExitCode;
use std::sync::{Arc, Mutex};

use experiments::fidelity::play::Served;
use experiments::program::interpreter::set_interpreter;
use experiments::study::WithPolicy;
use fauxmaster::policy_files::{Loader, Recoverable, set_loader};
use pyo3::prelude::*;
use scheduler::Policy;
use warnings::Warning;

use crate::extender::recoverable;
use crate::judge::{Function, lock};
use crate::meter::Meter;
use crate::now::Clock;
use crate::policy::Wish;
use crate::replay::Onlooker;
use crate::study::{Embedded, Interpreter, described};

const MODULE: &str = "fauxmaster._commands";

/// The exit code for bad input.
const BAD_INPUT: u8 = 2;

/// The functions behind the policies that the program holds. If one fails, it has the error.
static HANDED_OUT: Mutex<Vec<Arc<Function>>> = Mutex::new(Vec::new());

/// Runs a program, and returns its exit code. The first word is the program's name.
#[pyfunction]
pub(crate) fn run_program(py: Python<'_>, words: Vec<OsString>, host: Interpreter) -> PyResult<u8> {
    let name = words.first().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    let main =
        if name == "experiments" { experiments::program::main } else { fauxmaster::program::main };
    terminal::command_line::set_words(words);
    set_loader(&Files);
    set_interpreter(Box::leak(Box::new(Embedded::new(host, &Arc::new(Meter::new(None)))?)));

    let ended = py.detach(|| catch_unwind(main));
    let functions = std::mem::take(&mut *lock(&HANDED_OUT));
    functions.iter().try_for_each(|function| function.warn(py))?;
    Ok(match ended {
        Ok(code) => {
            (0..=u8::MAX).find(|&number| ExitCode::from(number) == code).unwrap_or(BAD_INPUT)
        }
        Err(thrown) => {
            terminal::complain(&name, &described(&Function::failure_among(&functions, thrown)));
            BAD_INPUT
        }
    })
}

/// Does work in Python, and words its exception for the user.
pub(crate) fn in_python<T>(work: impl FnOnce(Python<'_>) -> PyResult<T>) -> anyhow::Result<T> {
    Python::attach(work).map_err(|error| described(&error))
}

fn judge_of(py: Python<'_>, wish: &Wish, clock: Option<&Arc<Clock>>) -> PyResult<Arc<Function>> {
    Ok(wish.judge(py, clock, &Arc::new(Meter::new(None)))?.expect("a custom policy has a function"))
}

fn hand_out(py: Python<'_>, wish: &Wish, clock: Option<&Arc<Clock>>) -> PyResult<Policy> {
    let judge = judge_of(py, wish, clock)?;
    lock(&HANDED_OUT).push(Arc::clone(&judge));
    wish.policy(&judge)
}

/// Loads policies for the commands that are not studies.
struct Files;

impl Loader for Files {
    fn policy(&self, name: &str, is_for_replay: bool) -> anyhow::Result<Policy> {
        in_python(|py| {
            let wish = py.import(MODULE)?.call_method1("shared_policy", (name,))?.extract()?;
            hand_out(py, &wish, is_for_replay.then(Arc::default).as_ref())
        })
    }

    fn for_extender(&self, name: &str) -> anyhow::Result<Recoverable> {
        in_python(|py| {
            let wish = py.import(MODULE)?.call_method1("unused_policy", (name,))?.extract()?;
            Ok(recoverable(py, &wish)?.expect("a custom policy has a function"))
        })
    }

    fn replay(&self, name: &str, run: WithPolicy<'_>) -> anyhow::Result<Vec<Warning>> {
        let clock = Arc::new(Clock::default());
        let wish: Wish =
            in_python(|py| py.import(MODULE)?.call_method1("unused_policy", (name,))?.extract())?;
        let judge = in_python(|py| judge_of(py, &wish, Some(&clock)))?;
        let policy = in_python(|_| wish.policy(&judge))?;

        let meter = Meter::new(None);
        let mut onlooker = Onlooker::new(&meter, Some(&judge), wish.takes_now().then_some(&clock));
        judge.run(|| run(Some(policy), &mut onlooker)).map_err(|error| described(&error))??;
        Ok(onlooker.warnings(|_| false))
    }
}

impl experiments::program::interpreter::Interpreter for Embedded {
    fn restore(&self, path: &Path) -> anyhow::Result<()> {
        in_python(|py| {
            self.replace(py.import(MODULE)?.call_method1("restore", (path,))?.extract()?)
        })
    }

    #[cfg(target_os = "linux")]
    fn serve(&self, served: Served<'_>) -> anyhow::Result<()> {
        crate::fidelity::serve(self, served)
    }

    #[cfg(not(target_os = "linux"))]
    fn serve(&self, _: Served<'_>) -> anyhow::Result<()> {
        anyhow::bail!("a live cell runs on Linux alone")
    }
}
