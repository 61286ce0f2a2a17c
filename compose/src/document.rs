//! The files of a project as one document, for printing. Unlike a project, it need not be able to
//! run.

use std::collections::{BTreeMap, BTreeSet};

use crate::canonical::WORKLOADS;
use crate::error::{Error, Fault};
use crate::host::built_image;
use crate::location::{Notes, Path};
use crate::request::Request;
use crate::template::{self, Variable};
use crate::tree::{Map, Node, Value};
use crate::{convert, project_name, render, resolve, resolved, values, write};

/// Merged compose files.
pub struct Document {
    name: String,
    root: Node,
    notes: Notes,
}

impl Document {
    /// Loads files for one host. Only their form is checked.
    pub fn load(request: &Request) -> Result<Document, Error> {
        let request = Request {
            stack: project_name(request)?,
            ..request.clone()
        };
        let notes = Notes::for_host(&request);
        let resolved = resolved(&request, &notes).map_err(|fault| fault.into_error(&notes))?;
        let mut document = Document {
            name: request.stack,
            root: resolved.root,
            notes,
        };
        if !request.unresolved.defaults {
            document.add_names();
        }
        Ok(document)
    }

    /// Gives each network, volume, secret and config the name that it has on the host.
    fn add_names(&mut self) {
        let project = self.name.clone();
        for section in ["networks", "volumes", "secrets", "configs"] {
            let objects = self.section(section).into_iter();
            for (key, object) in objects.flat_map(|map| &mut map.0) {
                if object.is_null() {
                    object.value = Value::Map(Map::default());
                }
                let external = field(object, "external").and_then(Node::as_text);
                let name = if external.is_some_and(|text| values::boolean(text) == Ok(true)) {
                    key.text.clone()
                } else {
                    convert::names::full(&project, &key.text)
                };
                if let Some(fields) = object.as_map_mut()
                    && fields.given("name").is_none()
                {
                    fields.put("name", Node::text(name, key.at));
                }
            }
        }
    }

    /// The names in a section, such as `volumes`.
    pub fn names(&self, section: &str) -> BTreeSet<String> {
        entries(&self.root, section)
            .map(|(name, _)| name.to_owned())
            .collect()
    }

    /// The models that are declared.
    pub fn models(&self) -> impl Iterator<Item = &str> {
        entries(&self.root, "models").filter_map(|(_, entry)| field(entry, "model")?.as_text())
    }

    /// The profiles of the services and jobs.
    pub fn profiles(&self) -> BTreeSet<String> {
        let lists = self
            .workloads()
            .filter_map(|(_, service)| field(service, "profiles")?.as_list());
        lists
            .flatten()
            .filter_map(Node::as_text)
            .map(str::to_owned)
            .collect()
    }

    /// The image of each service and job, by its name.
    pub fn images(&self) -> BTreeMap<&str, String> {
        let image = |(name, service)| {
            let given = field(service, "image").and_then(Node::as_text);
            (
                name,
                given.map_or_else(|| built_image(&self.name, name), str::to_owned),
            )
        };
        self.workloads().map(image).collect()
    }

    /// The variables that were left unresolved, by name.
    pub fn variables(&self) -> Result<BTreeMap<String, Variable>, Error> {
        let mut open = vec![&self.root];
        let mut found = BTreeMap::new();
        while let Some(node) = open.pop() {
            match &node.value {
                Value::Null => {}
                Value::Scalar(scalar) => {
                    template::collect(&scalar.text, &mut found).map_err(|error| {
                        Fault::new(node.at, &Path::default(), error.message).into_error(&self.notes)
                    })?
                }
                Value::List(items) => open.extend(items),
                Value::Map(map) => open.extend(map.iter().map(|(_, node)| node)),
            }
        }
        Ok(found)
    }

    /// Removes the entries of a section whose names `keep` does not accept.
    pub fn retain(&mut self, section: &str, keep: impl Fn(&str) -> bool) {
        if let Some(map) = self.section(section) {
            map.0.retain(|(key, _)| keep(&key.text));
        }
    }

    /// Replaces each `image` by what `pin` returns for it. With `only`, removes everything else.
    pub fn pin_images<E>(
        &mut self,
        only: bool,
        pin: impl Fn(&str) -> Result<String, E>,
    ) -> Result<(), E> {
        let Some(root) = self.root.as_map_mut() else {
            return Ok(());
        };
        for service in resolve::workloads(root).filter_map(|(_, _, node)| node.as_map_mut()) {
            service.0.retain(|(key, _)| !only || key.text == "image");
            if let Some(Value::Scalar(image)) = service.get_mut("image").map(|node| &mut node.value)
            {
                image.text = pin(&image.text)?;
            }
        }
        if only {
            root.0
                .retain(|(key, _)| WORKLOADS.contains(&key.text.as_str()));
        }
        Ok(())
    }

    /// The document as a compose file.
    pub fn to_yaml(&self) -> String {
        write::write(&self.arranged())
    }

    /// Returns the document as JSON.
    pub fn to_json(&self) -> serde_json::Value {
        json(&self.arranged())
    }

    fn arranged(&self) -> Node {
        render::arrange(
            Some(&self.name),
            &self.root,
            !self.notes.unresolved.variables,
        )
    }

    fn workloads(&self) -> impl Iterator<Item = (&str, &Node)> {
        let sections = WORKLOADS.into_iter();
        sections.flat_map(|section| entries(&self.root, section))
    }

    fn section(&mut self, name: &str) -> Option<&mut Map> {
        self.root.as_map_mut()?.get_mut(name)?.as_map_mut()
    }
}

fn field<'a>(node: &'a Node, key: &str) -> Option<&'a Node> {
    node.as_map()?.given(key)
}

fn entries<'a>(node: &'a Node, key: &str) -> impl Iterator<Item = (&'a str, &'a Node)> {
    field(node, key)
        .and_then(Node::as_map)
        .into_iter()
        .flat_map(Map::iter)
}

fn json(node: &Node) -> serde_json::Value {
    match &node.value {
        Value::Null => serde_json::Value::Null,
        Value::List(items) => items.iter().map(json).collect(),
        Value::Map(map) => map.iter().map(|(key, node)| (key, json(node))).collect(),
        Value::Scalar(scalar) => match serde_json::from_str(&scalar.text) {
            Ok(serde_json::Value::Bool(value)) if scalar.plain => value.into(),
            // A version such as 1.10 must not become 1.1.
            Ok(serde_json::Value::Number(number))
                if scalar.plain && number.to_string() == scalar.text =>
            {
                number.into()
            }
            _ => scalar.text.as_str().into(),
        },
    }
}
