//! Checks the store for damage, and repairs it where possible.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use sys::attributes;

use crate::digest::Digest;
use crate::layer::{self, Limits};
use crate::store::{
    Layer, LayerMeta, StagingDir, Store, StoreError, StoreResult, hash_file, names_in,
    parse_digest, remove_file,
};

/// Options of [`Store::verify`].
#[derive(Debug, Clone, Default)]
pub struct VerifyOptions {
    /// Repair damage: delete damaged blobs, so that the next pull downloads them, and unpack
    /// damaged layers again.
    pub repair: bool,
    /// Running containers. Their layers are not changed.
    pub running: BTreeSet<String>,
}

/// One damaged object.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Damage {
    /// What it is: a blob, a layer, an image's name.
    pub object: String,
    /// The description of what is wrong.
    pub finding: String,
    /// What was done about it.
    pub remedy: RepairAction,
}

/// What was done about a damaged object.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum RepairAction {
    /// It was repaired.
    Rebuilt,
    /// It was deleted. Pulling the image again restores it.
    Dropped,
    /// Nothing, because repair is off.
    Reported,
    /// It can't be repaired, for this reason.
    Refused(String),
}

impl Store {
    /// Checks every blob against its digest, every layer against its archive, and every name.
    ///
    /// This unpacks each layer again and compares all files, so it takes about as long as a pull
    /// without the download.
    ///
    /// # Errors
    /// I/O errors.
    pub fn verify(&self, options: &VerifyOptions) -> StoreResult<Vec<Damage>> {
        let mut found = Vec::new();
        for name in names_in(&self.root().join("blobs/sha256"))? {
            found.extend(self.verify_blob(&name, options)?);
        }
        for chain in self.layers_bottom_first()? {
            found.extend(self.verify_layer(&chain, options)?);
        }
        found.extend(self.verify_names()?);
        Ok(found)
    }

    fn verify_blob(&self, name: &str, options: &VerifyOptions) -> StoreResult<Option<Damage>> {
        let path = self.root().join("blobs/sha256").join(name);
        let actual = hash_file(&path)?;
        if actual == format!("sha256:{name}") {
            return Ok(None);
        }
        let remedy = if options.repair {
            remove_file(&path)?;
            RepairAction::Dropped
        } else {
            RepairAction::Reported
        };
        Ok(Some(Damage {
            object: format!("blob sha256:{name}"),
            finding: format!("its content has the digest {actual}"),
            remedy,
        }))
    }

    fn verify_layer(&self, chain: &Digest, options: &VerifyOptions) -> StoreResult<Option<Damage>> {
        let object = format!("layer {chain}");
        let path = self.layer_path(chain);
        let Ok(Some(meta)) = self.layer_meta(chain) else {
            let remedy = if options.repair {
                self.drop_layer(chain, options)?
            } else {
                RepairAction::Reported
            };
            return Ok(Some(Damage {
                object,
                finding: "its record is missing or damaged".to_owned(),
                remedy,
            }));
        };
        let staging = match self.unpack_again(&meta) {
            Ok(again) => again,
            Err(error) if error.is_no_space() => return Err(error),
            Err(error) => {
                // Without the archive, only the existence of the files can be checked.
                let finding = match fs::metadata(path.join("fs")) {
                    Ok(_) => return Ok(None),
                    Err(_) => format!("its files are gone, and so is its archive ({error})"),
                };
                let remedy = if options.repair {
                    self.drop_layer(chain, options)?
                } else {
                    RepairAction::Reported
                };
                return Ok(Some(Damage {
                    object,
                    finding,
                    remedy,
                }));
            }
        };
        let Some(finding) = difference(&staging.path().join("fs"), &path.join("fs"))? else {
            return Ok(None);
        };
        if !options.repair {
            return Ok(Some(Damage {
                object,
                finding,
                remedy: RepairAction::Reported,
            }));
        }
        if let Some(container) = self.running_container_on(chain, options)? {
            let remedy = RepairAction::Refused(format!("container {container} is running on it"));
            return Ok(Some(Damage {
                object,
                finding,
                remedy,
            }));
        }
        self.sync()?;
        let locked = self.lock()?;
        let trash = self.to_trash(&locked, &path)?;
        staging.publish(&path)?;
        drop(locked);
        if let Some(trash) = trash {
            self.delete(&trash)?;
        }
        Ok(Some(Damage {
            object,
            finding,
            remedy: RepairAction::Rebuilt,
        }))
    }

    /// Unpacks a layer a second time, from its blob.
    fn unpack_again(&self, meta: &LayerMeta) -> StoreResult<StagingDir> {
        let blob = parse_digest("layer record", &meta.blob)?;
        let file = self.blob(&blob)?.ok_or_else(|| StoreError::Missing {
            object: format!("blob {blob}"),
        })?;
        let staging = self.staging()?;
        let mut unpacked = layer::unpack(
            file,
            &meta.media_type,
            &staging,
            &Limits::default(),
            &mut |_| {},
        )?;
        if unpacked.diff_id.to_string() != meta.diff_id {
            return Err(StoreError::Mismatch {
                object: format!("content of layer {blob}"),
                expected: meta.diff_id.clone(),
                actual: unpacked.diff_id.to_string(),
            });
        }
        let mut below: Vec<PathBuf> = Vec::new();
        let mut parent = meta.parent.clone();
        while let Some(id) = parent {
            let id = parse_digest("layer record", &id)?;
            let Some(meta) = self.layer_meta(&id)? else {
                return Err(StoreError::Missing {
                    object: format!("layer {id}"),
                });
            };
            below.push(self.layer_path(&id).join("fs"));
            parent = if meta.opaque_root { None } else { meta.parent };
        }
        self.complete_again(&staging, &mut unpacked, meta, &below)?;
        Ok(staging)
    }

    fn drop_layer(&self, chain: &Digest, options: &VerifyOptions) -> StoreResult<RepairAction> {
        if let Some(container) = self.running_container_on(chain, options)? {
            return Ok(RepairAction::Refused(format!(
                "container {container} is running on it"
            )));
        }
        let trash = {
            let locked = self.lock()?;
            self.to_trash(&locked, &self.layer_path(chain))?
        };
        if let Some(trash) = trash {
            self.delete(&trash)?;
        }
        Ok(RepairAction::Dropped)
    }

    fn running_container_on(
        &self,
        chain: &Digest,
        options: &VerifyOptions,
    ) -> StoreResult<Option<String>> {
        let chain = chain.to_string();
        for container in &options.running {
            if self
                .snapshot_record(container)?
                .is_some_and(|record| record.images().any(|image| image.layers.contains(&chain)))
            {
                return Ok(Some(container.clone()));
            }
        }
        Ok(None)
    }

    /// Lists all layers, each after its parent, since repairing a layer needs the layers below it.
    fn layers_bottom_first(&self) -> StoreResult<Vec<Digest>> {
        let mut parents: BTreeMap<Digest, Option<Digest>> = BTreeMap::new();
        for name in names_in(&self.root().join("layers"))? {
            let Ok(chain) = format!("sha256:{name}").parse::<Digest>() else {
                continue;
            };
            let parent = self
                .layer_meta(&chain)
                .ok()
                .flatten()
                .and_then(|meta| meta.parent)
                .and_then(|parent| parent.parse().ok());
            parents.insert(chain, parent);
        }
        let depth = |chain: &Digest| {
            std::iter::successors(Some(chain), |chain| parents.get(*chain)?.as_ref())
                .take(parents.len() + 1)
                .count()
        };
        let mut ordered: Vec<(usize, Digest)> = parents
            .keys()
            .map(|chain| (depth(chain), chain.clone()))
            .collect();
        ordered.sort();
        Ok(ordered.into_iter().map(|(_, chain)| chain).collect())
    }

    /// Checks that each name refers to a complete image.
    fn verify_names(&self) -> StoreResult<Vec<Damage>> {
        let mut found = Vec::new();
        for (file, record) in self.ref_records()? {
            let object = format!("image {}", record.reference.as_deref().unwrap_or(&file));
            let missing = |layer: &Layer| {
                let has_blob = self.blob_path(&layer.blob).exists();
                (!has_blob).then(|| {
                    format!(
                        "blob {} is missing, so it can't be checked, pushed or saved",
                        layer.blob
                    )
                })
            };
            let finding = match self.image(&record).and_then(|image| self.layers_of(&image)) {
                Err(error) => Some(error.to_string()),
                Ok(layers) => layers.iter().find_map(missing),
            };
            if let Some(finding) = finding {
                found.push(Damage {
                    object,
                    finding,
                    remedy: RepairAction::Refused("pull, load or build it again".to_owned()),
                });
            }
        }
        Ok(found)
    }
}

/// Describes the first difference between two directory trees.
fn difference(expected: &Path, actual: &Path) -> StoreResult<Option<String>> {
    let mut rest: Vec<PathBuf> = vec![PathBuf::new()];
    while let Some(path) = rest.pop() {
        let left = expected.join(&path);
        let right = actual.join(&path);
        let shown = format!("/{}", path.display());
        let metadata = fs::symlink_metadata(&left).map_err(StoreError::io("stat", &left))?;
        let Ok(other) = fs::symlink_metadata(&right) else {
            return Ok(Some(format!("{shown} is missing")));
        };
        // No container sees the attributes of a layer's root.
        let is_root = path.as_os_str().is_empty();
        if !is_root && let Some(what) = differing_attribute(&metadata, &other) {
            return Ok(Some(format!("{shown} differs in {what}")));
        }
        let xattrs =
            |path: &Path| attributes::all(path).map_err(StoreError::io("read attributes of", path));
        if !is_root && xattrs(&left)? != xattrs(&right)? {
            return Ok(Some(format!("{shown} differs in its extended attributes")));
        }
        if metadata.is_symlink() {
            let target =
                |path: &Path| fs::read_link(path).map_err(StoreError::io("read link", path));
            if target(&left)? != target(&right)? {
                return Ok(Some(format!("{shown} has a different target")));
            }
        } else if metadata.is_file() {
            if !same_content(&left, &right)? {
                return Ok(Some(format!("{shown} differs in its content")));
            }
        } else if metadata.is_dir() {
            let names = children(&left)?;
            let others = children(&right)?;
            if let Some(extra) = others.difference(&names).next() {
                return Ok(Some(format!(
                    "{shown} has an unknown entry {}",
                    extra.display()
                )));
            }
            rest.extend(names.into_iter().map(|name| path.join(name)));
        }
    }
    Ok(None)
}

/// Ignores times of directories, because the archive does not always have them.
fn differing_attribute(left: &fs::Metadata, right: &fs::Metadata) -> Option<&'static str> {
    if left.file_type() != right.file_type() {
        return Some("kind");
    }
    if left.permissions().mode() != right.permissions().mode() {
        return Some("mode");
    }
    if (left.uid(), left.gid()) != (right.uid(), right.gid()) {
        return Some("owner");
    }
    if !left.is_dir() && left.len() != right.len() {
        return Some("size");
    }
    if left.rdev() != right.rdev() {
        return Some("device number");
    }
    if !left.is_dir()
        && left.rdev() == 0
        && left.is_file()
        && (left.mtime(), left.mtime_nsec()) != (right.mtime(), right.mtime_nsec())
    {
        return Some("time");
    }
    None
}

fn children(path: &Path) -> StoreResult<BTreeSet<PathBuf>> {
    let entries = fs::read_dir(path).map_err(StoreError::io("list", path))?;
    entries
        .map(|entry| {
            entry
                .map(|entry| PathBuf::from(entry.file_name()))
                .map_err(StoreError::io("list", path))
        })
        .collect()
}

fn same_content(left: &Path, right: &Path) -> StoreResult<bool> {
    let open = |path: &Path| File::open(path).map_err(StoreError::io("open", path));
    let mut one = open(left)?;
    let mut other = open(right)?;
    let mut buffers = (vec![0u8; 128 * 1024], vec![0u8; 128 * 1024]);
    loop {
        let length = fill(&mut one, &mut buffers.0).map_err(StoreError::io("read", left))?;
        let further = fill(&mut other, &mut buffers.1).map_err(StoreError::io("read", right))?;
        if buffers.0[..length] != buffers.1[..further] {
            return Ok(false);
        }
        if length == 0 {
            return Ok(true);
        }
    }
}

fn fill(file: &mut File, buffer: &mut [u8]) -> io::Result<usize> {
    let mut filled = 0;
    while filled < buffer.len() {
        match file.read(&mut buffer[filled..]) {
            Ok(0) => break,
            Ok(length) => filled += length,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(filled)
}
