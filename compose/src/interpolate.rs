//! Variables put into a document.

use std::cell::Cell;
use std::collections::BTreeSet;

use crate::environment::Environment;
use crate::error::{Fault, Result};
use crate::location::{Notes, Path, TextRange};
use crate::template::substitute;
use crate::tree::{Node, Scalar, Value};

/// Substitutes variables in all values of a document, except in extensions (`x-*`). Keys are not
/// changed.
pub(crate) fn interpolate(
    document: &mut Node,
    environment: &Environment,
    notes: &Notes,
) -> Result<()> {
    let mut interpolator = Interpolator {
        environment,
        notes,
        path: String::new(),
        keys: Vec::new(),
        warned: BTreeSet::new(),
    };
    let Value::Map(map) = &mut document.value else {
        return Ok(());
    };
    for (key, node) in &mut map.0 {
        let is_wanted = !notes.unresolved.variables || key.text == "name";
        if is_wanted && !key.text.starts_with("x-") && key.text != "version" {
            interpolator.path.clone_from(&key.text);
            interpolator.keys = vec![key.text.clone()];
            interpolator.node(node)?;
        }
    }
    Ok(())
}

struct Interpolator<'a> {
    environment: &'a Environment,
    notes: &'a Notes,
    path: String,
    /// The keys of the mappings in `path`.
    keys: Vec<String>,
    /// Variables with a warning already.
    warned: BTreeSet<String>,
}

impl Interpolator<'_> {
    fn node(&mut self, node: &mut Node) -> Result<()> {
        let length = self.path.len();
        match &mut node.value {
            Value::Null => {}
            Value::Scalar(scalar) => self.scalar(scalar, node.at)?,
            Value::List(items) => {
                for (index, item) in items.iter_mut().enumerate() {
                    self.path.push_str(&format!("[{index}]"));
                    self.node(item)?;
                    self.path.truncate(length);
                }
            }
            Value::Map(map) => {
                for (key, value) in &mut map.0 {
                    self.path.push('.');
                    self.path.push_str(&key.text);
                    self.keys.push(key.text.clone());
                    self.node(value)?;
                    self.keys.pop();
                    self.path.truncate(length);
                }
            }
        }
        Ok(())
    }

    fn scalar(&mut self, scalar: &mut Scalar, at: TextRange) -> Result<()> {
        if !scalar.text.contains('$') {
            return Ok(());
        }
        let path = Path::of(&self.path);
        let unaccepted = Cell::new(None);
        let mut filled = substitute(&scalar.text, &|name| {
            let value = self.environment.get(name)?;
            let source = self.notes.stored.unaccepted_source(name, &value);
            unaccepted.set(unaccepted.get().or(source));
            Some(value)
        });
        if let Some(stand_in) = self.notes.stand_in
            && !filled.as_ref().is_ok_and(|filled| filled.unset.is_empty())
        {
            let lookup = |name: &str| self.environment.get(name).or(Some(stand_in.to_owned()));
            filled = substitute(&scalar.text, &lookup);
        }

        let filled = filled
            .map_err(|error| Fault::new(self.locate(at, &error.fragment), &path, error.message))?;
        if let Some(name) = unaccepted.get()
            && chooses_local_input(&self.keys, &filled.text)
        {
            let why = format!(
                "a deploy key has set {name}, which here chooses what is read from this machine; an administrator checks it with `minictl compose config`, and then runs `minictl env --accept`"
            );
            return Err(Fault::new(at, &path, why));
        }

        for (name, written) in filled.unset {
            self.notes.unset(at, &name);
            if !self.warned.insert(name.clone()) {
                continue;
            }
            let why = format!(
                "{name} is not set; using an empty string; write `${{{name}:-}}` to allow that, or `$$` for a dollar sign"
            );
            self.notes.warn(self.locate(at, &written), &path, why);
        }
        *scalar = Scalar {
            text: filled.text,
            plain: false,
        };
        Ok(())
    }

    /// Finds a fragment of a value in the file, starting where the value begins.
    fn locate(&self, at: TextRange, fragment: &str) -> TextRange {
        let file = self.notes.file(at.file);
        let fragment = fragment.lines().next().unwrap_or_default();
        let found = |number: u32, skip: usize| {
            let line = file.line(number)?;
            let (from, _) = line.char_indices().nth(skip)?;
            let found = line[from..].find(fragment)? + from;
            Some((number, line[..found].chars().count()))
        };
        // A value of several lines: few are longer than this, and another value is not to be taken
        // for it.
        let below = || (at.line + 1..at.line + 100).find_map(|number| found(number, 0));
        let here = found(at.line, at.column as usize - 1);
        match here.or_else(below) {
            Some((line, column)) => TextRange {
                file: at.file,
                line,
                column: u32::try_from(column + 1).unwrap_or(1),
                length: u32::try_from(fragment.chars().count()).unwrap_or(1),
            },
            None => at,
        }
    }
}

/// Whether the `text` below these `keys` names a file or a variable of the caller.
fn chooses_local_input(keys: &[String], text: &str) -> bool {
    let keys: Vec<&str> = keys.iter().map(String::as_str).collect();
    match keys[..] {
        ["include", ..] | ["secrets" | "configs", _, "file" | "environment"] => true,
        ["services" | "jobs", _, ref below @ ..] => match below {
            // An item of a list without a value is taken from the caller's environment.
            [.., "environment"] | ["build", "args"] => !text.contains('='),
            ["build", "args" | "labels" | "tags" | "target", ..] => false,
            [key, ..] => matches!(
                *key,
                "build"
                    | "develop"
                    | "env_file"
                    | "extends"
                    | "label_file"
                    | "use_api_socket"
                    | "volumes"
            ),
            [] => false,
        },
        _ => false,
    }
}
