//! Loading of a project: its files, and those that `extends` and `include` name.
//!
//! In: the options. Out: the project's name and one tree. Each file is interpolated by itself, then
//! its `extends` and `include` are resolved, and only then is it merged into the files before it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use crate::env_file::EnvFile;
use crate::input::{self, Budget, DEPTH_MAX};
use crate::merge::{merge, normalize, settle};
use crate::tree::{NODE_BYTES, Node, Scope, Source, Value};
use crate::variables::{Variables, interpolate};
use crate::{Error, Finding, Level, Options, units, yaml};

const NAME_VARIABLE: &str = "COMPOSE_PROJECT_NAME";

/// Names that Compose looks for, in its order.
const FILE_NAMES: [&str; 4] =
    ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
const OVERRIDE_NAMES: [&str; 4] = [
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
];

pub(crate) struct Loaded {
    /// Name of the project, a DNS label.
    pub(crate) name: String,
    pub(crate) root: Node,
}

/// A file, with the field that names it unless the command line does.
type Named<'a> = (PathBuf, Option<&'a Node>);

pub(crate) fn load(options: &Options, budget: &Budget) -> Result<(Loaded, Vec<Finding>), Error> {
    let (files, variables) = find(options, budget)?;
    let files: Vec<Named<'_>> = files.into_iter().map(|it| (it, None)).collect();
    let mut loader = Loader::new(budget);
    let mut scope = loader.outermost(options, folder_of(&files[0].0))?;
    for (name, value) in variables {
        Rc::make_mut(&mut scope.variables).entry(name).or_insert(value);
    }
    // The files are parsed twice, since their values may refer to the name that they state. They
    // are read once, since one may be a pipe.
    let texts = loader.texts(&files)?;
    let name = loader.name(options, &scope, &texts)?;
    let label = units::label(&name);
    if label.is_empty() {
        let problem = format!("the project's name {name:?} has none of a-z and 0-9: give another");
        return Err(Error::about("--project", problem));
    }
    Rc::make_mut(&mut scope.variables).insert(NAME_VARIABLE.to_owned(), name);
    let mut root = loader.project(&scope, &texts)?;
    root.name_fields(String::new());
    Ok((Loaded { name: label, root }, loader.findings))
}

/// Returns at least one file, with each folder replaced by the files that Compose takes there. If `COMPOSE_FILE`
/// names them, the variables of that folder come too: the first file may be in another.
fn find(options: &Options, budget: &Budget) -> Result<(Vec<PathBuf>, Variables), Error> {
    let here = [PathBuf::from(".")];
    let (mut files, mut variables) = (Vec::new(), Variables::new());
    for path in if options.files.is_empty() { &here[..] } else { &options.files } {
        if !path.is_dir() {
            files.push(path.clone());
            continue;
        }
        let own = Loader::new(budget).outermost(options, path.clone())?.variables;
        let stated = |name: &str| own.get(name).map(String::as_str).filter(|it| !it.is_empty());
        if let Some(list) = stated("COMPOSE_FILE") {
            let names = list.split(stated("COMPOSE_PATH_SEPARATOR").unwrap_or(":"));
            files.extend(names.map(|name| path.join(name)));
            variables = Variables::clone(&own);
            continue;
        }
        let first =
            |names: [&str; 4]| names.map(|it| path.join(it)).into_iter().find(|it| it.is_file());
        let problem = "the folder has neither compose.yaml nor docker-compose.yml";
        files.push(first(FILE_NAMES).ok_or_else(|| Error::about(path.display(), problem))?);
        files.extend(first(OVERRIDE_NAMES));
    }
    Ok((files, variables))
}

fn folder_of(file: &Path) -> PathBuf {
    file.parent().map(Path::to_owned).unwrap_or_default()
}

fn identity(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}

fn named(list: &[Node]) -> Result<Vec<Named<'_>>, Error> {
    list.iter().map(|item| Ok((item.path()?, Some(item)))).collect()
}

struct Loader<'a> {
    budget: &'a Budget,
    findings: Vec<Finding>,
    /// Files whose `include` is being read, the outermost first.
    including: Vec<PathBuf>,
}

/// State of resolving the `extends` of one document.
#[derive(Default)]
struct Extending {
    /// Files read so far; many services tend to extend the same one.
    files: BTreeMap<PathBuf, Rc<Node>>,
    /// Services that wait for their base, by file and name.
    chain: Vec<(PathBuf, String)>,
}

impl<'a> Loader<'a> {
    fn new(budget: &'a Budget) -> Self {
        Self { budget, findings: Vec::new(), including: Vec::new() }
    }

    /// Returns the scope of a project in `folder`: the shell's variables, and those of the files of variables.
    fn outermost(&mut self, options: &Options, folder: PathBuf) -> Result<Scope, Error> {
        let env_files = options.env_files.iter().map(|path| (path.clone(), None)).collect();
        let variables = Rc::new(options.environment.clone());
        self.with_env_files(Scope { folder, variables }, env_files)
    }

    /// Adds the variables of environment files, or of `.env`, that a scope does not have yet.
    fn with_env_files(&mut self, scope: Scope, mut files: Vec<Named<'_>>) -> Result<Scope, Error> {
        let usual = scope.folder.join(".env");
        if files.is_empty() && usual.is_file() {
            files.push((usual, None));
        }
        let Some((first, _)) = files.first() else { return Ok(scope) };
        let mut own = Variables::new();
        for (path, named_by) in &files {
            let file =
                EnvFile { path, named_by: *named_by, is_raw: false, stated: &Variables::new() };
            file.read(self.budget, &scope, &mut own, &mut self.findings)?;
        }
        let sizes =
            scope.variables.iter().map(|(name, value)| NODE_BYTES + name.len() + value.len());
        self.budget.spend(sizes.sum()).map_err(|problem| Error::about(first.display(), problem))?;
        own.extend(Variables::clone(&scope.variables));
        Ok(Scope { variables: Rc::new(own), ..scope })
    }

    fn texts(&self, files: &[Named<'_>]) -> Result<Vec<(PathBuf, String)>, Error> {
        let read =
            |(path, by): &Named<'_>| Ok((path.clone(), input::read(self.budget, path, *by)?));
        files.iter().map(read).collect()
    }

    fn name(
        &self,
        options: &Options,
        scope: &Scope,
        texts: &[(PathBuf, String)],
    ) -> Result<String, Error> {
        let variable = scope.variables.get(NAME_VARIABLE).filter(|name| !name.is_empty());
        if let Some(name) = options.project.as_ref().or(variable) {
            return Ok(name.clone());
        }
        let budget = Budget::new();
        for document in parse(&budget, scope, texts)?.iter().rev() {
            let Some(mut name) = document.get("name")?.cloned() else { continue };
            interpolate(self.budget, &[&scope.variables], &mut name, &mut Vec::new())?;
            if !name.is_empty() {
                return Ok(name.text()?.to_owned());
            }
        }
        let folder = identity(&scope.folder.join("."));
        Ok(folder.file_name().unwrap_or_default().to_string_lossy().to_lowercase())
    }

    /// Returns the documents of files, interpolated and in the form for merging.
    fn documents(
        &mut self,
        scope: &Scope,
        texts: &[(PathBuf, String)],
    ) -> Result<Vec<Node>, Error> {
        let mut documents = parse(self.budget, scope, texts)?;
        for document in &mut documents {
            // Extensions count only where an alias has copied them.
            document.map_mut()?.retain(|key, _| !key.starts_with("x-"));
            interpolate(self.budget, &[&scope.variables], document, &mut self.findings)?;
            if let Some(services) = document.map_mut()?.get_mut("services") {
                services.map_mut()?.values_mut().try_for_each(normalize)?;
            }
        }
        Ok(documents)
    }

    fn project(&mut self, scope: &Scope, texts: &[(PathBuf, String)]) -> Result<Node, Error> {
        let mut documents = self.documents(scope, texts)?;
        for document in &mut documents {
            let mut state = Extending::default();
            let mut extended = Vec::new();
            for (name, service) in document.entries("services")? {
                if let Some(extends) = service.get("extends")? {
                    self.findings.push(extends.finding(Level::Kept, "its fields are copied"));
                    let service = self.extend(&mut state, document, name, extends)?;
                    extended.push((name.to_owned(), service));
                }
            }
            if let Some(services) = document.map_mut()?.get_mut("services") {
                services.map_mut()?.extend(extended);
            }
            if let Some(include) = document.map_mut()?.remove("include") {
                self.including.push(document.source.identity.clone());
                include.items()?.iter().try_for_each(|item| self.include(document, item))?;
                self.including.pop();
            }
        }
        self.merged(documents, &texts[0].0)
    }

    fn merged(&self, documents: Vec<Node>, first: &Path) -> Result<Node, Error> {
        let mut documents = documents.into_iter();
        let empty = || Error::about(first.display(), "the file is empty");
        let mut root = documents.next().ok_or_else(empty)?;
        settle(&mut root);
        for document in documents {
            // A merge walks the whole tree, however small the document is.
            self.budget.spend(root.bytes()).map_err(|problem| document.error(problem))?;
            merge("", &mut root, document);
            settle(&mut root);
        }
        Ok(root)
    }

    /// Returns the service `name` of a file, which the field `by` asks for, with all it extends.
    fn extend(
        &mut self,
        state: &mut Extending,
        root: &Node,
        name: &str,
        by: &Node,
    ) -> Result<Node, Error> {
        let link = (root.source.identity.clone(), name.to_owned());
        if state.chain.contains(&link) {
            return Err(by.error(format!("services extend each other in a cycle with `{name}`")));
        }
        if state.chain.len() > DEPTH_MAX {
            return Err(by.error(format!("is nested more than {DEPTH_MAX} deep")));
        }
        let missing = || by.error(format!("{} has no service `{name}`", root.source.name));
        let service = root.need("services")?.child(name)?.ok_or_else(missing)?;
        self.budget.spend(service.bytes()).map_err(|problem| by.error(problem))?;
        let mut service = service.clone();
        let extends = service.map_mut()?.remove("extends").filter(|it| !it.is_null());
        let Some(extends) = extends else { return Ok(service) };
        let other = extends.detail("file")?.map(|file| self.base_file(state, file)).transpose()?;
        state.chain.push(link);
        let base_name = extends.main("service")?.text()?;
        let mut base = self.extend(state, other.as_deref().unwrap_or(root), base_name, &extends)?;
        state.chain.pop();
        settle(&mut base);
        let mut extended = Node { tag: service.tag.take(), ..service.with(base.value) };
        merge("", &mut extended, service);
        Ok(extended)
    }

    fn base_file(&mut self, state: &mut Extending, file: &Node) -> Result<Rc<Node>, Error> {
        let path = file.path()?;
        if let Some(root) = state.files.get(&path) {
            return Ok(Rc::clone(root));
        }
        let scope = Scope { folder: folder_of(&path), ..file.source.scope.clone() };
        let mut documents = self.documents(&scope, &self.texts(&[(path.clone(), Some(file))])?)?;
        // A single document keeps its tags, which its own `extends` still need.
        let is_single = documents.len() == 1;
        let root = if is_single { documents.remove(0) } else { self.merged(documents, &path)? };
        Ok(Rc::clone(state.files.entry(path).or_insert(Rc::new(root))))
    }

    fn include(&mut self, root: &mut Node, item: &Node) -> Result<(), Error> {
        let files = named(item.main("path")?.items()?)?;
        let (first, _) = files.first().ok_or_else(|| item.error("names no file"))?;
        if files.iter().any(|(path, _)| self.including.contains(&identity(path))) {
            return Err(item.error("files include each other in a cycle"));
        }
        if self.including.len() > DEPTH_MAX {
            return Err(item.error(format!("is nested more than {DEPTH_MAX} deep")));
        }
        let folder = item.detail("project_directory")?.map_or(Ok(folder_of(first)), Node::path)?;
        let env_files = named(if item.is_map() { item.list("env_file")? } else { &[] })?;
        let scope =
            self.with_env_files(Scope { folder, ..item.source.scope.clone() }, env_files)?;
        let mut other = self.project(&scope, &self.texts(&files)?)?;
        for part in ["services", "volumes", "secrets", "configs", "networks"] {
            let Some(mut theirs) = other.map_mut()?.remove(part) else { continue };
            let ours = root.map_mut()?.entry(part.to_owned()).or_insert(theirs.with(Value::Null));
            for (name, node) in std::mem::take(theirs.map_mut()?) {
                // A file that is included along two ways is no conflict.
                if let Some(old) = ours.child(&name)?
                    && part == "services"
                    && old.source.identity != node.source.identity
                {
                    if old.source.identity != item.source.identity {
                        let (file, line) = (&node.source.name, node.line);
                        let problem = format!("{file}:{line} has a service of this name too");
                        return Err(old.error(problem));
                    }
                    // The including file overrides fields of the included service.
                    let mut merged = node;
                    merge("", &mut merged, old.clone());
                    ours.map_mut()?.insert(name, merged);
                    continue;
                }
                ours.map_mut()?.entry(name).or_insert(node);
            }
        }
        Ok(())
    }
}

fn parse(budget: &Budget, scope: &Scope, texts: &[(PathBuf, String)]) -> Result<Vec<Node>, Error> {
    let mut documents = Vec::new();
    for (path, text) in texts {
        let name = path.display().to_string();
        let source = Rc::new(Source { name, identity: identity(path), scope: scope.clone() });
        documents.extend(yaml::documents(budget, &source, text)?);
    }
    Ok(documents)
}
