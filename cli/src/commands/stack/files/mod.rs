//! Takes the files of a project to the cluster, for the bind mounts with relative sources.
//!
//! Each file or directory travels in an image of the cluster, so it reaches the nodes as layers do,
//! and stays as long as a rollback may need it. A tree whose checksum the stack has already is not
//! sent again. On a single server, tasks mount the folders themselves: see `folders`.

mod folders;
mod passwords;
mod trees;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use api::v1::{CompareFilesRequest, UploadRequest};
use client::Client;
use compose::Project;
use console::{print_stderr, warn};
use model::image::CLUSTER_PREFIX;
use model::{
    FilesContent, Folder, MountKind, MountSpec, ProjectFiles, ServiceSpec, StackSpec, VolumePolicy,
};
use remote::tree::{self, CompareBy, Content, Listing};
use remote::{StackFiles, archive, binds};
use safeguards::merge::{Entry, Files};
use sys::error::at;
use sys::lock::{self, Lock};

use crate::cluster_images::{list, wait_for_managers};
use crate::failure::Failure;
use crate::invocation::Invocation;
use folders::Folders;
use trees::Tree;

/// The bytes of an archive that one message carries.
const PIECE: u64 = 256 << 10;

/// The largest listing that the nodes compare before a deployment: about 50,000 files.
const MAX_LISTING_BYTES: usize = api::MAX_MESSAGE_BYTES / 2;

/// The files that were read for volumes, by the names of these.
pub(crate) type Listings = BTreeMap<String, Files>;

/// Sends the files of a stack.
pub(crate) struct Sender<'a> {
    pub(crate) client: &'a Client,
    pub(crate) invocation: &'a Invocation,
    /// The services of the stack as they are now.
    pub(crate) running: &'a [ServiceSpec],
    /// Whether nothing is sent, because the stack is only planned.
    pub(crate) is_plan: bool,
    pub(crate) data: DataFiles<'a>,
    /// Whether a single server mounts the folders of the project themselves.
    pub(crate) uses_folders: bool,
}

/// How a tree reaches the tasks.
#[derive(Clone)]
enum Delivery {
    /// It stays a bind mount, like a path of the node.
    Path,
    /// The tasks get the folder itself where there is one, and else a copy of the content.
    Files(Option<FilesContent>, Option<Folder>),
}

/// What happens to the files that become volumes.
#[derive(Clone, Copy)]
pub(crate) enum DataFiles<'a> {
    /// They are sent if they have changed.
    Changed,
    /// They are also sent if the cluster has only their checksum.
    All,
    /// They are sent, except for the volumes with these names, which are filled on their node.
    SentExcept(&'a BTreeSet<String>),
    /// They are not even read.
    Ignored,
}

impl Sender<'_> {
    /// Sends what the services of a stack mount from their project, and replaces these mounts.
    /// Its `files` may have more services.
    pub(crate) fn send(
        &self,
        stack: &mut StackSpec,
        files: &StackFiles,
    ) -> Result<Listings, Failure> {
        self.check_paths_of_nodes(stack, &files.sources)?;
        let mut listings = Listings::new();
        let relative = files.relative_mounts();
        if relative.is_empty() {
            return Ok(listings);
        }
        if self.invocation.caller.link().is_none() {
            binds::check_links(&relative)?;
        }

        let reusable = self.reusable()?;
        let folders = self.folders()?;
        let name = &files.stack.name;
        let created = self.sources_to_create(stack);

        replace_mounts(stack, files, |tree| {
            let mut send = || {
                self.send_tree(tree, name, &reusable, &mut listings)
                    .map_err(|failure| Failure::new(format!("send {}: {failure}", tree.path)))
            };
            let Some((folders, folder)) = self.folder_of(tree, name, folders.as_ref()) else {
                return Ok(Delivery::Files(send()?, None));
            };

            let volume = tree.volume(name);
            if tree.is_data && folders.has_left_folder(&volume) {
                if tree.source.exists() {
                    let path = &tree.path;
                    warn(&format!(
                        "{path} is no longer used: its data is in volume {volume}"
                    ));
                }
                return Ok(Delivery::Files(None, Some(folder)));
            }

            create_directories(&created, tree)?;
            Ok(if tree.is_data && !is_special_file(&tree.source) {
                Delivery::Files(None, Some(folder))
            } else if folders::can_be_copied(&tree.source) {
                Delivery::Files(send()?, Some(folder))
            } else {
                Delivery::Path
            })
        })?;
        Ok(listings)
    }

    /// Returns `None` if the files come from another machine or from a commit.
    fn folders(&self) -> Result<Option<Folders>, Failure> {
        let caller = &self.invocation.caller;
        if !self.invocation.is_local() || caller.link().is_some() || caller.is_unattended() {
            return Ok(None);
        }
        Folders::find(self.client, self.uses_folders, self.invocation).map(Some)
    }

    /// Returns the folder that tasks mount for a tree; `None` if they get a copy.
    fn folder_of<'f>(
        &self,
        tree: &Tree,
        stack: &str,
        folders: Option<&'f Folders>,
    ) -> Option<(&'f Folders, Folder)> {
        // `compose adopt` fills the volumes itself.
        let is_adopted = matches!(self.data, DataFiles::SentExcept(_) | DataFiles::Ignored);
        let folders = folders.filter(|_| !(tree.is_data && is_adopted))?;

        let deployed: Vec<&MountSpec> = self.deployed().collect();
        Some((folders, folders.of(tree, stack, &deployed)?))
    }

    /// Returns the sources of the bind mounts that become directories if they are missing.
    fn sources_to_create(&self, stack: &StackSpec) -> Vec<PathBuf> {
        let services = stack.services.iter().filter(|_| !self.is_plan);
        let mounts = services.flat_map(|service| &service.task.container.mounts);
        mounts
            .filter(|mount| mount.create_source)
            .map(|mount| PathBuf::from(&mount.source))
            .collect()
    }

    /// Returns the mounts of the stack as it is now.
    fn deployed(&self) -> impl Iterator<Item = &MountSpec> {
        let services = self.running.iter();
        services.flat_map(|service| &service.task.container.mounts)
    }

    /// Returns the contents that the stack has now, except those that the cluster has lost, as it
    /// does when it is restored without its images.
    fn reusable(&self) -> Result<Vec<&FilesContent>, Failure> {
        let mounts = self.deployed();
        let mut contents: Vec<&FilesContent> = mounts
            .filter_map(|mount| mount.files.as_ref()?.content.as_ref())
            .collect();
        if matches!(self.data, DataFiles::All) {
            contents.retain(|content| content.image.is_some());
        }
        if !contents.is_empty() {
            let images = list(self.client, "")?.into_iter();
            let images: Vec<_> = images.filter_map(|view| view.image).collect();
            contents.retain(|content| {
                let mut images = images.iter();
                let mut carrier = content.image.iter();
                carrier.all(|id| images.any(|image| image.id == *id && !image.nodes.is_empty()))
            });
        }
        Ok(contents)
    }

    /// Returns what the cluster has of a tree after it was sent; `None` for data that starts empty.
    fn send_tree(
        &self,
        tree: &Tree,
        stack: &str,
        reusable: &[&FilesContent],
        listings: &mut Listings,
    ) -> Result<Option<FilesContent>, Failure> {
        let is_sent = match self.data {
            _ if !tree.is_data => true,
            DataFiles::Changed | DataFiles::All => true,
            DataFiles::SentExcept(volumes) => !volumes.contains(&tree.volume(stack)),
            DataFiles::Ignored => return Ok(None),
        };
        // A checkout with another umask must not restart a database.
        let compared = if tree.is_data {
            CompareBy::Content
        } else {
            CompareBy::Identity
        };
        let find = |checksum: &str| reusable.iter().find(|known| known.checksum == checksum);
        if let Some(link) = self.invocation.caller.link()
            && !reusable.is_empty()
            && let Some(&known) = find(&checksum(tree, &link.fingerprint(&tree.source, compared)?)?)
        {
            return Ok(Some(known.clone()));
        }
        let listing = self.invocation.caller.list(&tree.source, true)?;
        let Some(top) = listing.get(Path::new("")) else {
            if !tree.is_data {
                let advice = if self.invocation.caller.is_unattended() {
                    "commit it; a link must stay in the repository"
                } else {
                    "create it"
                };
                let missing = Failure::new("the source of this read-only mount doesn't exist");
                return Err(missing.with_advice(advice));
            }
            // Data that this checkout doesn't have stays as it is.
            let volume = tree.volume(stack);
            let known = self.deployed().find(|mount| mount.source == volume);
            if known.is_none() && is_sent {
                warn(&format!(
                    "{} doesn't exist, so it starts as an empty directory, unless a node has volume {volume} already",
                    tree.path
                ));
            }
            return Ok(known.and_then(|mount| mount.files.clone()?.content));
        };
        let checksum = checksum(tree, &tree::fingerprint(&listing, compared)?)?;
        if let Some(&known) = find(&checksum) {
            return Ok(Some(known.clone()));
        }
        let file_name = tree.source.file_name();
        let file_name = file_name.filter(|_| top.content != Content::Directory);
        let file_name = file_name.map(|name| name.to_string_lossy().into_owned());
        let absent = tree
            .mounted
            .iter()
            .filter(|path| !listing.contains_key(*path));
        let mut content = FilesContent {
            checksum,
            image: None,
            file_name,
            absent: absent.map(|path| path.display().to_string()).collect(),
        };

        if tree.is_data {
            let files = self.compare(tree, &listing, &content, stack)?;
            listings.insert(tree.volume(stack), files);
        }
        if is_sent {
            content.image = Some(self.push(tree, &listing, content.file_name.as_deref(), stack)?);
        }
        Ok(Some(content))
    }

    /// Fails if a file has changed both in a tree and in its volume on some node. Returns the files
    /// as the volume has them.
    fn compare(
        &self,
        tree: &Tree,
        listing: &Listing,
        content: &FilesContent,
        stack: &str,
    ) -> Result<Files, Failure> {
        let mut files = tree::for_merge(listing);
        let mut directory = PathBuf::from(&tree.path);
        if let Some(name) = &content.file_name {
            let file = files.insert(PathBuf::new(), Entry::Directory);
            files.extend(file.map(|file| (name.into(), file)));
            directory.pop();
        }

        let encoded = serde_json::to_vec(&files).map_err(io::Error::from)?;
        if encoded.len() > MAX_LISTING_BYTES {
            warn(&format!(
                "{} has so many files that a conflict is not found until a task starts",
                tree.path
            ));
            return Ok(files);
        }
        let reply = self.client.compare_files(CompareFilesRequest {
            stack: stack.to_owned(),
            volume: tree.volume(stack),
            directory: directory.display().to_string(),
            files: encoded.into(),
            absent: content.absent.clone(),
        })?;
        if let Some(refusal) = reply.refusal {
            return Err(Failure::new(refusal));
        }
        for warning in &reply.warnings {
            warn(warning);
        }
        Ok(files)
    }

    /// Pushes the image that carries a tree, and returns its name with its ID.
    fn push(
        &self,
        tree: &Tree,
        listing: &Listing,
        file_name: Option<&str>,
        stack: &str,
    ) -> Result<String, Failure> {
        let pack = |root: &Path| {
            for warning in passwords::warnings(root, listing, &tree.path) {
                if self.invocation.caller.is_unattended() {
                    return Err(io::Error::other(warning));
                }
                warn(&warning);
            }
            archive::write_image(root, listing, file_name)
        };
        let (image, id) = match self.fetch(tree, listing, stack)? {
            // A copy saves the next transfer over ssh, but a commit is on this host anyway.
            Some((copy, _lock)) if tree.is_data || self.invocation.caller.is_unattended() => {
                let packed = pack(&copy);
                sys::files::remove_tree(&copy).map_err(at(&copy))?;
                packed?
            }
            Some((copy, _lock)) => pack(&copy)?,
            None => pack(&tree.source)?,
        };
        let repository = compose::built_image(stack, ProjectFiles::IMAGE_NAME);
        let name = format!("{CLUSTER_PREFIX}{repository}:{}", tree.key);
        let reference = format!("{name}@{id}");
        if !self.is_plan {
            self.client
                .upload(tokio_stream::iter(requests(name, image)))?;
            for problem in wait_for_managers(self.client, &reference)?.problems {
                warn(&format!("a manager will get the files later: {problem}"));
            }
            print_stderr(&format!(" Files {}  Sent to the managers\n", tree.path));
        }
        Ok(reference)
    }

    /// If the caller is another machine, brings this host's copy of a tree up to date. Returns its
    /// path, and the lock that keeps other commands from changing it.
    fn fetch(
        &self,
        tree: &Tree,
        listing: &Listing,
        stack: &str,
    ) -> Result<Option<(PathBuf, Lock)>, Failure> {
        let invocation = self.invocation;
        let (Some(link), Some(host)) = (invocation.caller.link(), invocation.this_host) else {
            return Ok(None);
        };
        let base = host.uploads(stack, invocation)?;
        let copies = base.join("stack");
        sys::files::create_private_directory(&copies).map_err(at(&copies))?;
        let lock = Lock::wait(lock::open(&base.join("lock"))?)?;
        let copy = copies.join(&tree.key);
        link.update(&tree.source, listing, &copy)?;
        Ok(Some((copy, lock)))
    }

    /// Refuses paths that are sent nowhere although they were meant on the caller's machine, and
    /// keeps nodes from creating those that may have been.
    fn check_paths_of_nodes(
        &self,
        stack: &mut StackSpec,
        sources: &Project,
    ) -> Result<(), Failure> {
        let caller = &self.invocation.caller;
        if self.invocation.is_local() && caller.link().is_none() {
            return Ok(());
        }
        let home = caller.variable("HOME").map(PathBuf::from);
        let callers: Vec<&Path> = home
            .iter()
            .map(PathBuf::as_path)
            .chain([sources.directory.as_path()])
            .filter(|path| path.parent().is_some())
            .collect();
        let services = stack.services.iter_mut();
        for mount in services.flat_map(|service| &mut service.task.container.mounts) {
            let device = mount.driver_options.get("device");
            let written = sources.bind_sources.get(device.unwrap_or(&mount.source));
            let Some(written) = written else {
                continue;
            };
            let is_bind = mount.kind() == MountKind::Bind;
            if written.starts_with('~') || !(is_bind || written.starts_with('/')) {
                if caller.is_unattended() {
                    return Err(Failure::new(format!(
                        "a commit can't mount {written}; use a named volume for data, a relative bind mount for files of the repository, or an absolute path of the server"
                    )));
                }
                return Err(Failure::new(format!(
                    "the path {written} could mean your machine or the nodes; use a bind mount with a relative path for files to send, or an absolute path of the nodes"
                )));
            }
            if callers
                .iter()
                .any(|root| Path::new(written).starts_with(root))
            {
                mount.create_source = false;
            }
        }
        Ok(())
    }
}

/// Whether a path is a socket, a pipe or a device, which no volume can have.
fn is_special_file(path: &Path) -> bool {
    path.metadata()
        .is_ok_and(|found| !found.is_dir() && !found.is_file())
}

/// Creates the missing `sources` in a tree. Nodes don't, because they can't tell a folder that was
/// deleted on purpose from a disk that isn't mounted.
fn create_directories(sources: &[PathBuf], tree: &Tree) -> io::Result<()> {
    let own = sources.iter().filter(|path| path.starts_with(&tree.source));
    for path in own.filter(|path| matches!(path.try_exists(), Ok(false))) {
        std::fs::create_dir_all(path).map_err(at(path))?;
    }
    Ok(())
}

/// Returns a stack with the mounts that it will have when its files are sent, but without reading
/// any of them.
#[cfg(target_os = "linux")]
pub(crate) fn without_contents(files: &StackFiles) -> Result<StackSpec, Failure> {
    let mut stack = files.stack.clone();
    replace_mounts(&mut stack, files, |_| Ok(Delivery::Files(None, None)))?;
    Ok(stack)
}

/// Replaces the relative bind mounts of a stack. `deliver` is called once for each tree.
fn replace_mounts(
    stack: &mut StackSpec,
    files: &StackFiles,
    mut deliver: impl FnMut(&Tree) -> Result<Delivery, Failure>,
) -> Result<(), Failure> {
    let name = &files.stack.name;
    let sources = &files.sources;
    let relative = files.relative_mounts();

    let mut delivered: BTreeMap<Tree, Delivery> = BTreeMap::new();
    for service in &mut stack.services {
        for mount in &mut service.task.container.mounts {
            if mount.kind() != MountKind::Bind || !binds::is_relative(sources, &mount.source) {
                continue;
            }
            let tree = Tree::of(mount, &relative, &sources.directory)?;
            if !delivered.contains_key(&tree) {
                delivered.insert(tree.clone(), deliver(&tree)?);
            }
            if let Delivery::Files(content, folder) = delivered[&tree].clone() {
                protect_as_volume(mount, &tree, name, &mut service.volumes)?;
                *mount = tree.mount(mount, name, content, folder);
            }
        }
    }
    Ok(())
}

/// Makes the `x-backup` and `x-replicate` of a bind mount apply to the volume that its directory
/// becomes.
fn protect_as_volume(
    bind: &MountSpec,
    tree: &Tree,
    stack: &str,
    policies: &mut [VolumePolicy],
) -> Result<(), Failure> {
    let Some(name) = &bind.directory_volume else {
        return Ok(());
    };
    let volume = tree.volume(stack);
    if Path::new(&bind.source) != tree.source {
        return Err(Failure::new(format!(
            "the mount on {} has `x-backup` or `x-replicate`, but is part of volume {volume}; move that to a mount that writes to {}",
            bind.target, tree.path
        )));
    }
    for policy in policies.iter_mut().filter(|policy| policy.source == *name) {
        policy.source.clone_from(&volume);
    }
    Ok(())
}

/// Returns the checksum of a tree with this fingerprint. No two trees of a project have the same.
fn checksum(tree: &Tree, fingerprint: &str) -> io::Result<String> {
    tree::checksum(format!("{} {fingerprint}", tree.key).as_bytes(), io::sink())
}

/// Returns the messages that upload an archive. If it can't be read, the manager finds it cut off.
fn requests(name: String, archive: File) -> impl Iterator<Item = UploadRequest> {
    let first = UploadRequest {
        name,
        ..UploadRequest::default()
    };
    let pieces = std::iter::from_fn(move || {
        let mut data = Vec::new();
        (&archive).take(PIECE).read_to_end(&mut data).ok()?;
        (!data.is_empty()).then(|| UploadRequest {
            name: String::new(),
            data: data.into(),
        })
    });
    std::iter::once(first).chain(pieces)
}
