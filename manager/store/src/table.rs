//! A table of objects with indexes. Copies are cheap, because they share their data.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};

use crate::key::Key;
use crate::object::Stored;
use crate::transaction::Refusal;

/// A table.
pub struct Table<T> {
    by_id: OrdMap<Key, Arc<T>>,
    by_name: OrdMap<Arc<str>, Key>,
    /// The key has the index, and the group's ID.
    by_group: OrdMap<(usize, Key), OrdSet<Key>>,
}

impl<T> Clone for Table<T> {
    fn clone(&self) -> Self {
        Table {
            by_id: self.by_id.clone(),
            by_name: self.by_name.clone(),
            by_group: self.by_group.clone(),
        }
    }
}

impl<T> Default for Table<T> {
    fn default() -> Self {
        Table {
            by_id: OrdMap::new(),
            by_name: OrdMap::new(),
            by_group: OrdMap::new(),
        }
    }
}

impl<T: Stored> Table<T> {
    /// The object with this ID.
    pub fn get(&self, id: &str) -> Option<&Arc<T>> {
        self.by_id.get(&Key::of(id))
    }

    /// The object with this key.
    pub fn at(&self, key: &Key) -> Option<&Arc<T>> {
        self.by_id.get(key)
    }

    /// The object with this unique name.
    pub fn named(&self, name: &str) -> Option<&Arc<T>> {
        self.by_id.get(self.by_name.get(name)?)
    }

    /// The objects in a group of an index, by ID.
    pub(crate) fn in_group(&self, index: usize, group: &str) -> impl Iterator<Item = &Arc<T>> {
        self.by_group
            .get(&(index, Key::of(group)))
            .into_iter()
            .flatten()
            .filter_map(|id| self.by_id.get(id))
    }

    /// Returns all objects, ordered by ID.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<T>> {
        self.by_id.values()
    }

    /// Returns all objects, without borrowing the table.
    pub(crate) fn into_objects(self) -> impl Iterator<Item = Arc<T>> + Send + Sync + use<T> {
        self.by_id.into_iter().map(|(_, object)| object)
    }

    /// The objects whose ID has this prefix, by ID.
    pub fn with_prefix(&self, prefix: &str) -> impl Iterator<Item = &Arc<T>> {
        let random = Key::random_range(prefix).map(|range| self.by_id.range(range));
        let numbered = Key::numbered_range(prefix).map(|range| self.by_id.range(range));
        let others = self.by_id.range(Key::others_from(prefix));
        let begins = {
            let prefix = prefix.to_owned();
            move |object: &&Arc<T>| object.id().starts_with(&prefix)
        };
        let numbered = numbered.into_iter().flatten().map(|(_, object)| object);
        random
            .into_iter()
            .flatten()
            .map(|(_, object)| object)
            .chain(numbered.filter(begins.clone()))
            .chain(others.map(|(_, object)| object).take_while(begins))
    }

    /// The number of objects.
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Whether the table is empty.
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Checks that an object can be created.
    pub(crate) fn check_create(&self, object: &T) -> Result<(), Refusal> {
        if object.id().is_empty() {
            return Err(Refusal::invalid(format!("a {} without an id", T::NOUN)));
        }
        if self.get(object.id()).is_some() {
            return Err(Refusal::exists(T::NOUN, object.id()));
        }
        self.check_name(object)
    }

    /// Checks that an object can be replaced by this one, which is based on the version in its
    /// `meta`.
    pub(crate) fn check_update(&self, object: &T) -> Result<(), Refusal> {
        self.check_version(object.id(), object.meta().version)?;
        self.check_name(object)
    }

    /// Checks that an object exists with this version; 0 for any.
    pub(crate) fn check_version(&self, id: &str, version: u64) -> Result<(), Refusal> {
        let Some(known) = self.get(id) else {
            return Err(Refusal::missing(T::NOUN, id));
        };
        if version != 0 && known.meta().version != version {
            return Err(Refusal::conflict(
                T::NOUN,
                id,
                version,
                known.meta().version,
            ));
        }
        Ok(())
    }

    fn check_name(&self, object: &T) -> Result<(), Refusal> {
        let Some(name) = object.unique_name() else {
            return Ok(());
        };
        match self.by_name.get(name) {
            Some(holder) if *holder != Key::of(object.id()) => Err(Refusal::exists(T::NOUN, name)),
            _ => Ok(()),
        }
    }

    /// Inserts an object, or replaces the one with the same ID.
    pub(crate) fn put(&mut self, object: T) -> Arc<T> {
        let id = Key::of(object.id());
        let known = self.by_id.get(&id).cloned();
        let known = known.as_deref();
        self.forget(&id, Some(&object));
        if let Some(name) = object.unique_name()
            && known.and_then(T::unique_name) != Some(name)
        {
            self.by_name.insert(Arc::from(name), id.clone());
        }
        for index in 0..T::GROUPS {
            let Some(group) = object.group(index) else {
                continue;
            };
            if known.and_then(|known| known.group(index)) == Some(group) {
                continue;
            }
            let key = (index, Key::of(group));
            match self.by_group.get_mut(&key) {
                Some(ids) => {
                    ids.insert(id.clone());
                }
                None => {
                    self.by_group.insert(key, OrdSet::unit(id.clone()));
                }
            }
        }
        let object = Arc::new(object);
        self.by_id.insert(id, object.clone());
        object
    }

    /// Removes an object.
    pub(crate) fn take(&mut self, id: &str) -> Option<Arc<T>> {
        let id = Key::of(id);
        self.forget(&id, None);
        self.by_id.remove(&id)
    }

    /// Removes an object from the indexes, except where its successor has the same keys.
    fn forget(&mut self, id: &Key, successor: Option<&T>) {
        let Some(known) = self.by_id.get(id).cloned() else {
            return;
        };
        if let Some(name) = known.unique_name()
            && successor.and_then(T::unique_name) != Some(name)
        {
            self.by_name.remove(name);
        }
        for index in 0..T::GROUPS {
            let Some(group) = known.group(index) else {
                continue;
            };
            if successor.and_then(|object| object.group(index)) == Some(group) {
                continue;
            }
            let key = (index, Key::of(group));
            if let Some(ids) = self.by_group.get_mut(&key) {
                ids.remove(id);
                if ids.is_empty() {
                    self.by_group.remove(&key);
                }
            }
        }
    }
}
