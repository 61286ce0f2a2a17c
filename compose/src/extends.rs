//! `extends`: a service that is laid over another one, of the same file or of another. A job
//! extends another job in the same way.

use std::collections::HashMap;
use std::path::PathBuf;
use std::rc::Rc;

use spec::suggest::did_you_mean;

use crate::environment::{Environment, unreadable_file};
use crate::error::{Fault, Result};
use crate::location::{Notes, Path, TextRange};
use crate::merge::{merge, remove_reset};
use crate::project::{InputFile, documents, parent};
use crate::tree::{Map, Node, Value};

/// Where a service is looked for: in the file at hand, or in another.
type Origin = Option<PathBuf>;

pub(crate) struct Extender<'a> {
    /// `services` or `jobs`.
    section: &'static str,
    environment: &'a Environment,
    notes: &'a Notes,
    /// Services of other files, as they are written.
    files: HashMap<PathBuf, Rc<Map>>,
    /// Services that are extended already.
    done: HashMap<(Origin, String), Node>,
}

/// The service that `extends` refers to.
struct Base {
    origin: Origin,
    name: String,
    /// The place where the name is written.
    at: TextRange,
    path: Path,
}

impl<'a> Extender<'a> {
    pub(crate) fn new(
        section: &'static str,
        environment: &'a Environment,
        notes: &'a Notes,
    ) -> Extender<'a> {
        Extender {
            section,
            environment,
            notes,
            files: HashMap::new(),
            done: HashMap::new(),
        }
    }

    /// Extends every service of a document. Services that it doesn't contain are searched in the
    /// document below it.
    pub(crate) fn extend(mut self, document: &mut Map, below: Option<&Node>) -> Result<()> {
        let Some(Value::Map(services)) = document.get(self.section).map(|node| &node.value) else {
            return Ok(());
        };
        let mut known = services.clone();
        let extends = |(_, node): (&str, &Node)| {
            node.as_map()
                .is_some_and(|map| map.get("extends").is_some())
        };
        if !known.iter().any(extends) {
            return Ok(());
        }
        if let Some(node) = below.and_then(|below| self.services_of(below)) {
            for (key, service) in &node.0 {
                if known.get(&key.text).is_none() {
                    known.0.push((key.clone(), service.clone()));
                }
            }
        }
        let names: Vec<String> = services.iter().map(|(name, _)| name.to_owned()).collect();
        let known = Rc::new(known);
        for name in names {
            let service = self.service(&known, &None, &name, &mut Vec::new())?;
            let services = document.get_mut(self.section).and_then(Node::as_map_mut);
            if let Some(entry) = services.and_then(|services| services.get_mut(&name)) {
                *entry = service;
            }
        }
        Ok(())
    }

    fn service(
        &mut self,
        services: &Rc<Map>,
        origin: &Origin,
        name: &str,
        chain: &mut Vec<(Origin, String)>,
    ) -> Result<Node> {
        let this = (origin.clone(), name.to_owned());
        if let Some(done) = self.done.get(&this) {
            return Ok(done.clone());
        }
        let mut service = services.get(name).expect("it was looked for").clone();
        let Some(map) = service.as_map_mut() else {
            return Ok(service);
        };
        let Some(extends) = map.remove("extends").filter(|node| !node.is_null()) else {
            return Ok(service);
        };
        let base = self.base(&extends, origin, name)?;
        chain.push(this.clone());
        let target = (base.origin.clone(), base.name.clone());
        if chain.contains(&target) {
            let names = chain.iter().map(|(_, name)| name.as_str());
            let names: Vec<&str> = names.chain([base.name.as_str()]).collect();
            let why = format!(
                "{} extend each other in a cycle: {}",
                self.section,
                names.join(" -> ")
            );
            return Err(Fault::new(base.at, &base.path, why));
        }
        let others = match &base.origin {
            Some(file) if base.origin != *origin => self.file(file, &base)?,
            _ => Rc::clone(services),
        };
        if others.get(&base.name).is_none() {
            let suffix = match &base.origin {
                Some(file) => format!(" in {}", file.display()),
                None => String::new(),
            };
            let hint = did_you_mean(&base.name, others.iter().map(|(name, _)| name));
            let noun = self.section.trim_end_matches('s');
            let why = format!("{noun} `{}` does not exist{suffix}{hint}", base.name);
            return Err(Fault::new(base.at, &base.path, why));
        }
        let mut below = self.service(&others, &base.origin, &base.name, chain)?;
        chain.pop();
        remove_reset(&mut below);
        let merged = merge(below, service, &[self.section, name], self.notes)?;
        self.done.insert(this, merged.clone());
        Ok(merged)
    }

    fn base(&self, extends: &Node, origin: &Origin, service: &str) -> Result<Base> {
        let path = Path::of(self.section).key(service).key("extends");
        let Some(map) = extends.as_map() else {
            let why = format!("must be a name or a mapping, but is {}", extends.kind());
            return Err(Fault::new(extends.at, &path, why));
        };
        for (key, _) in &map.0 {
            if !matches!(key.text.as_str(), "service" | "file") {
                let hint = did_you_mean(&key.text, ["service", "file"]);
                let why = format!("unknown key `{}`{hint}", key.text);
                return Err(Fault::new(key.at, &path.key(&key.text), why));
            }
        }
        let Some(name) = map.given("service").and_then(Node::as_text) else {
            let why = "`service` must say which service is extended";
            return Err(Fault::new(extends.at, &path, why));
        };
        let origin = match map.given("file") {
            None => origin.clone(),
            Some(file) => {
                let path = path.key("file");
                let Some(text) = file.as_text() else {
                    let why = format!("must be a path, but is {}", file.kind());
                    return Err(Fault::new(file.at, &path, why));
                };
                if text.contains("://") {
                    let why = "only local files can be extended";
                    return Err(Fault::new(file.at, &path, why));
                }
                Some(self.notes.resolve(file.at, text))
            }
        };
        Ok(Base {
            origin,
            name: name.to_owned(),
            at: map.get("service").map_or(extends.at, |node| node.at),
            path: path.key("service"),
        })
    }

    fn file(&mut self, path: &PathBuf, base: &Base) -> Result<Rc<Map>> {
        if let Some(services) = self.files.get(path) {
            return Ok(Rc::clone(services));
        }
        let text = self
            .notes
            .file_system
            .read_to_string(path)
            .map_err(|error| unreadable_file(path, Some((base.at, &base.path)), error))?;
        let input = InputFile {
            name: path.display().to_string(),
            path: Some(path.clone()),
            text,
        };
        let document = documents(input, &parent(path), self.environment, self.notes)?;
        let services = Rc::new(self.services_of(&document).cloned().unwrap_or_default());
        self.files.insert(path.clone(), Rc::clone(&services));
        Ok(services)
    }

    fn services_of<'n>(&self, document: &'n Node) -> Option<&'n Map> {
        document.as_map()?.get(self.section)?.as_map()
    }
}
