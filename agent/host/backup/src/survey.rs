//! Compares the index of a repository with its packs, and its backups with the index.

use std::collections::{BTreeMap, BTreeSet};

use rustic_core::repofile::IndexFile;
use rustic_core::{FileType, Id, IndexedFullStatus, ReadBackend, TreeId};

use crate::error::Result;
use crate::repository::Repository;

/// How many files of the index are read at once. Each may take several MB of memory.
pub(crate) const INDEX_DOWNLOADS: usize = 2;

/// A repository whose index is loaded.
pub(crate) type Indexed = rustic_core::Repository<IndexedFullStatus>;

/// What is known about the packs without reading them.
#[derive(Default)]
pub(crate) struct Survey {
    /// The packs that are in use, and have the size that the index says.
    pub(crate) present: Vec<Id>,
    /// The packs of the index that have another size.
    pub(crate) resized: Vec<Id>,
    /// The packs of the index that don't exist.
    pub(crate) missing: Vec<Id>,
    /// The packs that the index doesn't have, mostly because a backup was interrupted.
    pub(crate) strays: Vec<Id>,
    /// The files of the index that are damaged.
    pub(crate) unreadable: Vec<Id>,
    /// Whether packs are gone that were only waiting to be deleted, as after `restic prune`.
    is_outdated: bool,
}

impl Survey {
    pub(crate) fn of(repository: &Repository) -> Result<Survey> {
        let mut used = BTreeMap::new();
        let mut unused = BTreeSet::new();
        let unreadable = repository.read_all(INDEX_DOWNLOADS, |_, index: IndexFile| {
            used.extend(index.packs.iter().map(|pack| (*pack.id, pack.pack_size())));
            unused.extend(index.packs_to_delete.iter().map(|pack| *pack.id));
        })?;
        let mut survey = Survey {
            unreadable,
            ..Survey::default()
        };
        // A pack is written before its index, so this order misses none.
        for (id, size) in repository.backend.list_with_size(FileType::Pack)? {
            let is_unused = unused.remove(&id);
            match used.remove(&id) {
                Some(expected) if expected == size => survey.present.push(id),
                Some(_) => survey.resized.push(id),
                None if is_unused => {}
                None => survey.strays.push(id),
            }
        }
        survey.missing = used.into_keys().collect();
        survey.is_outdated = !unused.is_empty();
        Ok(survey)
    }

    pub(crate) fn has_damage(&self) -> bool {
        !(self.resized.is_empty() && self.missing.is_empty() && self.unreadable.is_empty())
    }

    /// Whether the index should be brought up to date, although nothing is lost.
    pub(crate) fn is_untidy(&self) -> bool {
        self.is_outdated || !self.strays.is_empty()
    }

    /// Loads the index, without the packs that can't be used.
    pub(crate) fn index(&self, repository: &Repository) -> Result<Indexed> {
        if self.has_damage() {
            self.index_without(repository, &self.strays)
        } else {
            Ok(repository.handle()?.to_indexed()?)
        }
    }

    /// Loads the index, and adds the strays that are intact. They have the data of a lost index.
    pub(crate) fn index_with_strays(&self, repository: &Repository) -> Result<Indexed> {
        let damaged = repository.find_damaged(&as_packs(&self.strays))?;
        let damaged: Vec<Id> = damaged.into_iter().map(|(_, id)| id).collect();
        self.index_without(repository, &damaged)
    }

    fn index_without(&self, repository: &Repository, strays: &[Id]) -> Result<Indexed> {
        let unusable = || self.resized.iter().chain(strays);
        repository.backend.hidden().extend(unusable());
        let indexed = repository.handle()?.to_indexed_checked();
        for id in unusable() {
            repository.backend.hidden().remove(id);
        }
        Ok(indexed?)
    }
}

pub(crate) fn as_packs(ids: &[Id]) -> Vec<(FileType, Id)> {
    ids.iter().map(|id| (FileType::Pack, *id)).collect()
}

/// Finds out whether the index has all data of backups. What they share is only looked at once.
pub(crate) struct Completeness<'a> {
    repository: &'a Repository,
    index: &'a Indexed,
    known: BTreeMap<TreeId, bool>,
}

impl<'a> Completeness<'a> {
    pub(crate) fn new(repository: &'a Repository, index: &'a Indexed) -> Self {
        Completeness {
            repository,
            index,
            known: BTreeMap::new(),
        }
    }

    pub(crate) fn has_all_of(&mut self, tree_id: TreeId) -> Result<bool> {
        if let Some(known) = self.known.get(&tree_id) {
            return Ok(*known);
        }
        let Ok(tree) = self.index.get_tree(&tree_id) else {
            self.repository.backend.check()?;
            return Ok(false);
        };
        let mut is_complete = true;
        for node in tree.nodes {
            let mut chunks = node.content.iter().flatten();
            is_complete = chunks.all(|chunk| self.index.get_index_entry(chunk).is_ok())
                && node.subtree.map_or(Ok(true), |id| self.has_all_of(id))?;
            if !is_complete {
                break;
            }
        }
        self.known.insert(tree_id, is_complete);
        Ok(is_complete)
    }
}
