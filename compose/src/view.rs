//! Typed access to the nodes of a document. Errors have the location of the node.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::str::FromStr;

use spec::size::ByteSize;
use spec::suggest::did_you_mean;
use spec::{ParseError, duration};

use crate::error::{Fault, Result};
use crate::extension_keys::{self, IgnoredKey};
use crate::location::{Notes, Path, TextRange};
use crate::tree::{Key, Map, Node, Value};
use crate::values;

#[derive(Clone)]
pub(crate) struct ValueLocation {
    pub(crate) at: TextRange,
    pub(crate) path: Path,
}

impl ValueLocation {
    pub(crate) fn fault(&self, why: impl Into<String>) -> Fault {
        Fault::new(self.at, &self.path, why)
    }
}

/// A node and the way to it.
#[derive(Clone)]
pub(crate) struct View<'a> {
    pub(crate) node: &'a Node,
    pub(crate) path: Path,
    pub(crate) notes: &'a Notes,
}

impl<'a> View<'a> {
    pub(crate) fn new(node: &'a Node, path: Path, notes: &'a Notes) -> View<'a> {
        View { node, path, notes }
    }

    pub(crate) fn at(&self) -> TextRange {
        self.node.at
    }

    pub(crate) fn fault(&self, why: impl Into<String>) -> Fault {
        Fault::new(self.node.at, &self.path, why)
    }

    /// The location, for later errors.
    pub(crate) fn location(&self) -> ValueLocation {
        ValueLocation {
            at: self.node.at,
            path: self.path.clone(),
        }
    }

    /// Whether the file is read for one host, and not for a cluster.
    pub(crate) fn on_host(&self) -> bool {
        self.notes.on_host
    }

    pub(crate) fn warn(&self, why: impl Into<String>) {
        self.notes.warn(self.node.at, &self.path, why);
    }

    fn below(&self, node: &'a Node, path: Path) -> View<'a> {
        View::new(node, path, self.notes)
    }

    pub(crate) fn text(&self) -> Result<&'a str> {
        match &self.node.value {
            Value::Scalar(scalar) => Ok(&scalar.text),
            Value::Null => Err(self.fault("must have a value, but is empty")),
            _ => Err(self.fault(format!(
                "must be a single value, but is {}",
                self.node.kind()
            ))),
        }
    }

    pub(crate) fn string(&self) -> Result<String> {
        self.text().map(str::to_owned)
    }

    pub(crate) fn read<T, E: Into<String>>(
        &self,
        read: impl FnOnce(&str) -> Result<T, E>,
    ) -> Result<T> {
        read(self.text()?).map_err(|why| self.fault(why))
    }

    /// Parses the text in one of Docker's notations.
    pub(crate) fn parse<T: FromStr<Err = ParseError>>(&self) -> Result<T> {
        self.read(str::parse)
    }

    /// Parses each item of a list.
    pub(crate) fn parsed<T: FromStr<Err = ParseError>>(&self) -> Result<Vec<T>> {
        self.items()?.iter().map(View::parse).collect()
    }

    /// Texts that are sent as they are written, once it is sure that nodes can read them.
    pub(crate) fn checked<T: FromStr<Err = ParseError>>(&self) -> Result<Vec<String>> {
        let text = |item: &View<'_>| item.parse::<T>().and_then(|_| item.string());
        self.items()?.iter().map(text).collect()
    }

    pub(crate) fn number<T: FromStr>(&self) -> Result<T> {
        self.read(|text| {
            text.parse().map_err(|_| {
                let minus = "".parse::<T>().is_err() && "-1".parse::<T>().is_err();
                let what = if minus {
                    "a whole number, 0 or more"
                } else {
                    "a whole number"
                };
                format!("must be {what}, but is `{text}`")
            })
        })
    }

    pub(crate) fn boolean(&self) -> Result<bool> {
        self.read(values::boolean)
    }

    pub(crate) fn milliseconds(&self) -> Result<u64> {
        self.read(duration::milliseconds)
    }

    pub(crate) fn bytes(&self) -> Result<u64> {
        Ok(self.parse::<ByteSize>()?.0)
    }

    pub(crate) fn mode(&self) -> Result<u32> {
        let plain = matches!(&self.node.value, Value::Scalar(scalar) if scalar.plain);
        let mode = self.read(|text| values::mode(text, plain))?;
        let text = self.text()?;
        let decimal = plain && !text.starts_with('0') && text.len() >= 3;
        if decimal && text.bytes().all(|b| (b'0'..b'8').contains(&b)) {
            self.warn(format!(
                "is read as a decimal number (mode 0{mode:o}); write 0{text} for octal"
            ));
        }
        Ok(mode)
    }

    pub(crate) fn choice<T: Copy>(&self, words: &[(&str, T)]) -> Result<T> {
        let text = self.text()?;
        match words.iter().find(|(word, _)| *word == text) {
            Some((_, meant)) => Ok(*meant),
            None => {
                let known: Vec<&str> = words.iter().map(|(word, _)| *word).collect();
                let hint = did_you_mean(text, known.iter().copied());
                Err(self.fault(format!(
                    "must be {}, but is `{text}`{hint}",
                    known.join(" or ")
                )))
            }
        }
    }

    pub(crate) fn items(&self) -> Result<Vec<View<'a>>> {
        match &self.node.value {
            Value::List(items) => Ok(items
                .iter()
                .enumerate()
                .map(|(index, item)| self.below(item, self.path.index(index)))
                .collect()),
            Value::Null => Ok(Vec::new()),
            _ => Err(self.fault(format!("must be a list, but is {}", self.node.kind()))),
        }
    }

    pub(crate) fn strings(&self) -> Result<Vec<String>> {
        self.items()?.iter().map(View::string).collect()
    }

    pub(crate) fn map(&self) -> Result<&'a Map> {
        self.node
            .as_map()
            .ok_or_else(|| self.fault(format!("must be a mapping, but is {}", self.node.kind())))
    }

    pub(crate) fn entries(&self) -> Result<Vec<(&'a Key, View<'a>)>> {
        if self.node.is_null() {
            return Ok(Vec::new());
        }
        let entry =
            |(key, node): &'a (Key, Node)| (key, self.below(node, self.path.key(&key.text)));
        Ok(self.map()?.0.iter().map(entry).collect())
    }

    /// `NAME: value`; a name without a value has an empty one.
    pub(crate) fn pairs(&self) -> Result<BTreeMap<String, String>> {
        let pair = |(key, value): (&Key, View<'_>)| {
            let text = if value.node.is_null() {
                String::new()
            } else {
                value.string()?
            };
            Ok((key.text.clone(), text))
        };
        self.entries()?.into_iter().map(pair).collect()
    }

    pub(crate) fn fields(&self) -> Result<Fields<'a>> {
        Ok(Fields {
            map: self.map()?,
            view: self.clone(),
            known: RefCell::default(),
        })
    }
}

/// The keys of a mapping, of which none may be left unasked for.
pub(crate) struct Fields<'a> {
    map: &'a Map,
    pub(crate) view: View<'a>,
    known: RefCell<Vec<&'static str>>,
}

impl<'a> Fields<'a> {
    /// The value of a key, unless it is empty.
    pub(crate) fn get(&self, key: &'static str) -> Option<View<'a>> {
        self.known.borrow_mut().push(key);
        let node = self.map.given(key)?;
        Some(self.view.below(node, self.view.path.key(key)))
    }

    /// Reads the value of a key with `read`. Returns `None` if it is missing or empty.
    pub(crate) fn maybe<T>(
        &self,
        key: &'static str,
        read: impl FnOnce(&View<'a>) -> Result<T>,
    ) -> Result<Option<T>> {
        self.get(key).map(|view| read(&view)).transpose()
    }

    pub(crate) fn or_default<T: Default>(
        &self,
        key: &'static str,
        read: impl FnOnce(&View<'a>) -> Result<T>,
    ) -> Result<T> {
        self.maybe(key, read).map(Option::unwrap_or_default)
    }

    /// Known keys that are ignored, with the reason. Warns about them.
    pub(crate) fn unsupported(&self, keys: &[(&'static str, &str)]) {
        for (key, why) in keys {
            self.known.borrow_mut().push(key);
            if let Some((written, node)) = self.map.entry(key)
                && !node.is_null()
            {
                let path = self.view.path.key(key);
                self.view.notes.warn(written.at, &path, *why);
            }
        }
    }

    /// Keys that are understood and can't be followed, and what to do instead.
    pub(crate) fn refuse(&self, keys: &[(&'static str, &str)]) -> Result<()> {
        let found = keys
            .iter()
            .map(|(key, why)| Some((self.get(key)?, why)))
            .collect::<Vec<_>>();
        match found.into_iter().flatten().next() {
            Some((view, why)) => Err(view.fault(*why)),
            None => Ok(()),
        }
    }

    /// Fails if there are unknown keys, or extensions of ours that belong elsewhere.
    pub(crate) fn finish(self) -> Result<()> {
        let known = self.known.into_inner();
        let notes = self.view.notes;
        for (key, value) in &self.map.0 {
            let name = key.text.as_str();
            let path = self.view.path.key(name);
            let is_extension = name.starts_with("x-");
            if known.contains(&name) {
                if is_extension && value.is_null() {
                    notes.warn(key.at, &path, "is empty, so it has no effect");
                }
                continue;
            }
            if is_extension {
                // At the top level, it may be a fragment that the file no longer uses.
                let is_top_level = self.view.path == Path::default();
                match extension_keys::judge(name) {
                    IgnoredKey::Misplaced(why) if !is_top_level => {
                        return Err(Fault::new(key.at, &path, why));
                    }
                    IgnoredKey::Misplaced(why) | IgnoredKey::Misspelled(why) => {
                        notes.warn(key.at, &path, why);
                    }
                    IgnoredKey::Foreign => {}
                }
                continue;
            }
            let words = known
                .iter()
                .copied()
                .filter(|known| !known.starts_with("x-"));
            let why = format!("unknown key `{name}`{}", did_you_mean(name, words));
            return Err(Fault::new(key.at, &path, why));
        }
        Ok(())
    }
}
