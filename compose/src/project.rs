//! From the files that a person names to one document: read, filled in, made long, extended, with
//! what they include, laid over each other.

use std::path::{Path as FilePath, PathBuf};

use crate::canonical::{WORKLOADS, canonical};
use crate::empty::remove_empty;
use crate::environment::{Environment, NamedFile, unreadable_file};
use crate::error::{Fault, Result};
use crate::extends::Extender;
use crate::include;
use crate::interpolate::interpolate;
use crate::location::{File, FileId, Notes, Path, TextRange, base, clean};
use crate::merge::{merge, remove_reset};
use crate::read::read;
use crate::request::{Request, Source};
use crate::tree::{Map, Node, Value};

/// All files as one document.
pub(crate) struct Merged {
    /// The directory that paths are relative to.
    pub(crate) directory: PathBuf,
    /// The files of the request, as absolute paths; `-` is standard input.
    pub(crate) files: Vec<PathBuf>,
    pub(crate) root: Map,
    pub(crate) environment: Environment,
    /// The beginning of the first file.
    pub(crate) at: TextRange,
}

impl Merged {
    /// The name in the environment or in the files. Otherwise that of the directory, without the
    /// characters that a name can't have.
    pub(crate) fn project_name(&self) -> String {
        let variable = self.environment.get("COMPOSE_PROJECT_NAME");
        let written = self.root.given("name").and_then(Node::as_text);
        let names = [variable.as_deref(), written];
        if let Some(name) = names.into_iter().flatten().find(|name| !name.is_empty()) {
            return name.to_owned();
        }
        let directory = self.directory.file_name().unwrap_or_default();
        let mut name = directory.to_string_lossy().to_lowercase();
        name.retain(|letter| letter.is_ascii_alphanumeric() || matches!(letter, '-' | '_'));
        name.trim_start_matches(['-', '_']).to_owned()
    }
}

/// Larger files are rejected.
const MAX_FILE_SIZE: usize = 8 << 20;

pub(crate) fn load_all(request: &Request, notes: &Notes) -> Result<Merged> {
    let working = std::path::absolute(&request.directory)
        .map_err(|error| unreadable_file(&request.directory, None, error))?;
    if request.files.is_empty() {
        return Err(Fault::bare("no compose file given; use -f"));
    }
    let base = base(request, &working);
    let mut files = Vec::new();
    let environment = environment(request, &working, notes)?;
    let mut total: Option<Node> = None;
    for source in &request.files {
        let input = match source {
            Source::Stdin(text) => InputFile {
                name: "stdin".to_owned(),
                path: None,
                text: text.clone(),
            },
            Source::Pipe { name, text } => InputFile {
                name: name.clone(),
                path: None,
                text: text.clone(),
            },
            Source::File(path) => {
                let full = clean(&working.join(path));
                let text = notes
                    .file_system
                    .read_to_string(&full)
                    .map_err(|error| unreadable_file(path, None, error))?;
                InputFile {
                    name: path.display().to_string(),
                    path: Some(full),
                    text,
                }
            }
        };
        files.push(input.path.clone().unwrap_or_else(|| "-".into()));
        let node = load(input, &base, &environment, &[], total.as_ref(), notes)?;
        total = Some(match total {
            None => node,
            Some(total) => merge(total, node, &[], notes)?,
        });
    }
    let mut total = total.expect("at least one file was read");
    remove_reset(&mut total);
    remove_empty(&mut total);
    let at = total.at;
    match total.value {
        Value::Map(root) => Ok(Merged {
            directory: base,
            files,
            root,
            environment,
            at,
        }),
        _ => Err(Fault::new(at, &Path::default(), "the file is empty")),
    }
}

/// The variables of the request and of its env files.
pub(crate) fn environment(
    request: &Request,
    working: &FilePath,
    notes: &Notes,
) -> Result<Environment> {
    let environment = Environment::new(request.env.clone());
    let given = request.env_files.iter().map(|path| working.join(path));
    let (paths, must) =
        if request.env_files.is_empty() && !request.is_on("COMPOSE_DISABLE_ENV_FILE") {
            (vec![base(request, working).join(".env")], false)
        } else {
            (given.collect(), true)
        };
    let files = paths.iter().map(|path| NamedFile { path, named: None });
    let environment = environment.with_files(notes, &files.collect::<Vec<_>>(), must)?;
    Ok(if request.stack.is_empty() {
        environment
    } else {
        environment.with("COMPOSE_PROJECT_NAME", &request.stack)
    })
}

pub(crate) fn parent(path: &FilePath) -> PathBuf {
    clean(path.parent().unwrap_or(path))
}

/// A file that is laid over others.
pub(crate) struct InputFile {
    pub(crate) name: String,
    /// The path of the file; `None` for standard input.
    pub(crate) path: Option<PathBuf>,
    pub(crate) text: String,
}

/// Loads a file, with everything that it extends and includes. `chain` are the files that have
/// included it. `below` is the document that it will be merged into; its services can extend
/// services of that.
pub(crate) fn load(
    input: InputFile,
    directory: &FilePath,
    environment: &Environment,
    chain: &[PathBuf],
    below: Option<&Node>,
    notes: &Notes,
) -> Result<Node> {
    let path = input.path.clone();
    let mut node = documents(input, directory, environment, notes)?;
    let Value::Map(map) = &mut node.value else {
        return Ok(node);
    };
    let included = match map.remove("include") {
        Some(list) => include::load(&list, &path, environment, chain, notes)?,
        None => None,
    };

    // A service may extend one that is included and overridden, so both parts must be merged first.
    if let Some(included) = included {
        node = merge(included, node, &[], notes)?;
    }
    if let Some(map) = node.as_map_mut() {
        for section in WORKLOADS {
            Extender::new(section, environment, notes).extend(map, below)?;
        }
    }
    Ok(node)
}

/// The documents of one file, laid over each other.
pub(crate) fn documents(
    input: InputFile,
    directory: &FilePath,
    environment: &Environment,
    notes: &Notes,
) -> Result<Node> {
    let text = input.text;
    let mut file = File::new(input.name, text.clone(), directory.to_owned());
    file.environment = environment.clone();
    let file = notes.add(file);
    let beginning = beginning(file);
    if text.len() > MAX_FILE_SIZE {
        let why = format!(
            "the file is too large: the maximum is {} MiB",
            MAX_FILE_SIZE >> 20
        );
        return Err(Fault::new(beginning, &Path::default(), why));
    }
    let mut total = Node::null(beginning);
    for mut document in read(&text, file)? {
        match &document.value {
            Value::Null => continue,
            Value::Map(_) => {}
            _ => {
                let why = format!(
                    "a compose file must be a mapping with `services`, but this is {}",
                    document.kind()
                );
                return Err(Fault::new(document.at, &Path::default(), why));
            }
        }
        interpolate(&mut document, environment, notes)?;
        if let Some(map) = document.as_map_mut() {
            canonical(map, notes)?;
        }
        total = merge(total, document, &[], notes)?;
    }
    total.at = beginning;
    Ok(total)
}

fn beginning(file: FileId) -> TextRange {
    TextRange {
        file,
        line: 1,
        column: 1,
        length: 1,
    }
}
