//! Evaluates a program in this process, which may be ended for it: limits on time and memory are those of the system.
//!
//! Programs may import files of their own folder and of those that the user names, and no others: whoever runs a program
//! of somebody else need not fear that it puts the own files into a job.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use rsjsonnet_front::Session;
use rsjsonnet_lang::arena::Arena;
use rsjsonnet_lang::interner::InternedStr;
use rsjsonnet_lang::program::{
    Callbacks, EvalStackTraceItem, ImportError, NativeError, Program, Thunk, Value,
};
use rsjsonnet_lang::span::{SourceId, SpanContext, SpanId};
use rustix::process::{Resource, Rlimit, setrlimit};

/// Longest time that a program may compute, in seconds.
pub(crate) const SECONDS_MAX: u64 = 5;

/// Most memory that a program may use, in MiB.
pub(super) const MIB_MAX: u64 = 1 << 10;

/// Returns the job file that a program makes, in JSON; `None`: it has a mistake, about which standard error says more.
#[expect(clippy::print_stderr, reason = "the library prints its errors there, too")]
pub(crate) fn evaluate(path: &Path, libraries: &[PathBuf]) -> Option<String> {
    let limit = |resource, most: u64| {
        // Where the system has no such limit, the program is only waited for.
        let _ = setrlimit(resource, Rlimit { current: Some(most), maximum: Some(most) });
    };
    limit(Resource::Core, 0);
    limit(Resource::Cpu, SECONDS_MAX);
    limit(Resource::As, MIB_MAX << 20);
    let arena = Arena::new();
    let mut program = Program::new(&arena);
    let own = path.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let folders = std::iter::once(own).chain(libraries.iter().map(PathBuf::as_path));
    let mut files = Files {
        folders: folders.map(Path::to_owned).collect(),
        sources: BTreeMap::new(),
        loaded: BTreeMap::new(),
        refused: None,
    };
    let text = files.load(&mut program, path).and_then(|thunk| {
        let mut value = program.eval_value(&thunk, &mut files).ok()?;
        if value.is_function() {
            value = program.eval_call(&thunk, &[], &[], &mut files).ok()?;
        }
        let text = program.manifest_json(&value, true).ok()?;
        // A list of jobs is what job files have under this name.
        Some(if text.starts_with('[') { format!("{{\n\"jobs\": {text}\n}}") } else { text })
    });
    match &files.refused {
        _ if text.is_some() => {}
        Some(refused) => eprintln!("{refused}"),
        None => explain(path, libraries),
    }
    text
}

/// Evaluates a program that has a mistake once more, with the library's own front end, which says where the mistake is.
fn explain(path: &Path, libraries: &[PathBuf]) {
    let arena = Arena::new();
    let mut session = Session::new(&arena);
    for folder in libraries {
        session.add_search_path(folder.clone());
    }
    let value = session.load_real_file(path).and_then(|thunk| {
        let value = session.eval_value(&thunk)?;
        if value.is_function() { session.eval_call(&thunk, &[], &[]) } else { Some(value) }
    });
    value.and_then(|value| session.manifest_json(&value, true));
}

/// The files that a program consists of.
struct Files<'p> {
    /// Folders from which it may import: first its own.
    folders: Vec<PathBuf>,
    /// The files that were loaded, with their texts.
    sources: BTreeMap<SourceId, (PathBuf, Vec<u8>)>,
    loaded: BTreeMap<PathBuf, Thunk<'p>>,
    /// The import that was refused, in the form of the library's errors.
    refused: Option<String>,
}

impl<'p> Files<'p> {
    fn load(&mut self, program: &mut Program<'p>, path: &Path) -> Option<Thunk<'p>> {
        if let Some(thunk) = self.loaded.get(path) {
            return Some(thunk.clone());
        }
        let text = match user_files::read(path) {
            Ok(text) => text,
            Err(error) => {
                self.refused = Some(format!("error: {error}"));
                return None;
            }
        };
        let (context, source) = program.span_manager_mut().insert_source_context(text.len());
        let name = path.display().to_string();
        let thunk = program.load_source(context, &text, true, &name).ok()?;
        self.sources.insert(source, (path.to_owned(), text));
        self.loaded.insert(path.to_owned(), thunk.clone());
        Some(thunk)
    }

    /// Returns the file that an import names, if the program may have it.
    fn find(
        &mut self,
        program: &Program<'p>,
        from: SpanId,
        name: &str,
    ) -> Result<PathBuf, ImportError> {
        let (context, start, _) = program.span_manager().get_span(from);
        let SpanContext::Source(source) = program.span_manager().get_context(context);
        let importing = self.sources.get(source);
        let beside = importing.and_then(|(path, _)| path.parent());
        let all = beside.into_iter().chain(self.folders.iter().map(PathBuf::as_path));
        let found = all.map(|folder| folder.join(name)).find(|path| path.is_file());
        let problem = match &found {
            None => "there is no such file",
            Some(path) if self.is_allowed(path) => return Ok(path.clone()),
            Some(_) => "it is in none of the program's folders; --lib adds one",
        };
        let place = importing.map_or_else(String::new, |(path, text)| {
            let line = 1 + text[..start].iter().filter(|&&byte| byte == b'\n').count();
            format!("\n --> {}:{line}:1", path.display())
        });
        self.refused = Some(format!("error: cannot import {name:?}: {problem}{place}"));
        Err(ImportError)
    }

    /// Returns whether a file is in one of the folders, wherever links lead.
    fn is_allowed(&self, path: &Path) -> bool {
        let real = |path: &Path| path.canonicalize().ok();
        let folders = || self.folders.iter().filter_map(|folder| real(folder));
        real(path).is_some_and(|path| folders().any(|folder| path.starts_with(folder)))
    }

    fn read(
        &mut self,
        program: &Program<'p>,
        from: SpanId,
        name: &str,
    ) -> Result<Vec<u8>, ImportError> {
        let path = self.find(program, from, name)?;
        user_files::read(path).map_err(|error| {
            self.refused = Some(format!("error: cannot import {name:?}: {error}"));
            ImportError
        })
    }
}

impl<'p> Callbacks<'p> for Files<'p> {
    fn import(
        &mut self,
        program: &mut Program<'p>,
        from: SpanId,
        path: &str,
    ) -> Result<Thunk<'p>, ImportError> {
        let path = self.find(program, from, path)?;
        self.load(program, &path).ok_or(ImportError)
    }

    fn import_str(
        &mut self,
        program: &mut Program<'p>,
        from: SpanId,
        path: &str,
    ) -> Result<String, ImportError> {
        let bytes = self.read(program, from, path)?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    fn import_bin(
        &mut self,
        program: &mut Program<'p>,
        from: SpanId,
        path: &str,
    ) -> Result<Vec<u8>, ImportError> {
        self.read(program, from, path)
    }

    /// Ignores `std.trace`, whose lines would be taken for a mistake.
    fn trace(&mut self, _: &mut Program<'p>, _: &str, _: &[EvalStackTraceItem]) {}

    fn native_call(
        &mut self,
        _: &mut Program<'p>,
        _: InternedStr<'p>,
        _: &[Value<'p>],
    ) -> Result<Value<'p>, NativeError> {
        Err(NativeError)
    }
}
