//! Files of a compose project that a stack takes to its nodes.

use std::path::PathBuf;

use safeguards::merge::FilesVersion;

/// A file or directory of a project that a mount shows.
///
/// What is only read is a mount of the kind [`Files`](super::MountKind::Files). What a service can
/// write to is a volume, which starts with these files and gets their later changes.
///
/// On a single server, the project's own [`Folder`] takes the place of the copy and of the volume's
/// files. The volume has its usual name all the same, so that every version of the stack finds the
/// data, also after it has left the folder.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct ProjectFiles {
    /// The path from the directory of the project, for people: `./html`.
    #[prost(string, tag = "1")]
    pub path: String,
    /// The part of a directory that is mounted; `None` for all of it.
    #[prost(string, optional, tag = "2")]
    pub subpath: Option<String>,
    /// The content; `None` if the project has nothing at this path.
    #[prost(message, optional, tag = "3")]
    pub content: Option<FilesContent>,
    /// Set if one node has the files themselves.
    #[prost(message, optional, tag = "80")]
    pub folder: Option<Folder>,
}

/// A directory or a single file of a project, on the node where `up` was typed.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct Folder {
    /// The node.
    #[prost(string, tag = "1")]
    pub node_id: String,
    /// The absolute path on that node.
    #[prost(string, tag = "2")]
    pub path: String,
}

/// One version of a file or directory of a project.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct FilesContent {
    /// The SHA-256 of its names and contents, which is the same for every checkout.
    #[prost(string, tag = "1")]
    pub checksum: String,
    /// The image of the cluster that carries it, with its ID. The image has one layer, whose
    /// directory `files` has the content of a directory, or a single file under its own name.
    /// `None` for a large folder that a project has brought along when it became a stack.
    #[prost(string, optional, tag = "2")]
    pub image: Option<String>,
    /// Its name, if it is a single file.
    #[prost(string, optional, tag = "3")]
    pub file_name: Option<String>,
    /// The paths in it that have mounts of their own, and that the project lacks. A volume keeps
    /// what it has there.
    #[prost(string, repeated, tag = "4")]
    pub absent: Vec<String>,
}

impl ProjectFiles {
    /// What follows the name of the stack in the names of the images that carry files.
    pub const IMAGE_NAME: &str = "project-files";
    /// The label of a volume that has the [`path`](Self::path) for which it was created.
    pub const PATH_LABEL: &str = spec::PROJECT_PATH_LABEL;
    /// The label of a volume that has the name of the single file for which it was created. A later
    /// checkout may not have that file.
    pub const FILE_LABEL: &str = "mini.files.file";

    /// Returns the path of its [`Folder`], if that is on this node.
    pub fn folder_on(&self, node_id: &str) -> Option<&str> {
        let folder = self.folder.as_ref()?;
        (folder.node_id == node_id).then_some(&*folder.path)
    }

    /// Returns the labels of a volume that starts with these files.
    pub fn volume_labels(&self) -> impl Iterator<Item = (String, String)> {
        let labels = [
            (Self::PATH_LABEL, Some(self.path.as_str())),
            (Self::FILE_LABEL, self.file_name()),
        ];
        let labels = labels.into_iter();
        labels.filter_map(|(name, value)| Some((name.to_owned(), value?.to_owned())))
    }

    /// Returns the version that a volume with these files has; `None` if there is no content.
    pub fn version(&self) -> Option<FilesVersion> {
        let content = self.content.as_ref()?;
        let mut directory = PathBuf::from(&self.path);
        if content.file_name.is_some() {
            directory.pop();
        }
        Some(FilesVersion {
            checksum: content.checksum.clone(),
            image: content.image.clone(),
            directory,
            absent: content.absent.iter().map(PathBuf::from).collect(),
        })
    }

    /// Returns the name of the content, if that is a single file.
    pub fn file_name(&self) -> Option<&str> {
        self.content.as_ref()?.file_name.as_deref()
    }

    /// Returns the checksum of the content; `None` if there is no content.
    pub fn checksum(&self) -> Option<&str> {
        Some(&self.content.as_ref()?.checksum)
    }

    /// Returns the image that carries the content; `None` if there is nothing to fill in.
    pub fn image(&self) -> Option<&str> {
        self.content.as_ref()?.image.as_deref()
    }
}
