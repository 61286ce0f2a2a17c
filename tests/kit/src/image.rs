//! Builds images in memory, including invalid ones.

use std::fmt;
use std::io::Write;
use std::process::Command;

use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tar::{Builder, EntryType, Header};

use crate::images;

const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
const INDEX: &str = "application/vnd.oci.image.index.v1+json";
const CONFIG: &str = "application/vnd.oci.image.config.v1+json";

const FETCH: &str = "#!/bin/sh
printf 'GET %s HTTP/1.0\\r\\n\\r\\n' \"$3\" | nc -w 3 \"$1\" \"$2\" > /tmp/fetched || exit 1
sed '1,/^\\r$/d' /tmp/fetched
";

/// The digest of `bytes`: `sha256:` and hexadecimal digits.
pub fn digest(bytes: &[u8]) -> String {
    let hash = Sha256::digest(bytes);
    hash.iter().fold(String::from("sha256:"), |text, byte| {
        format!("{text}{byte:02x}")
    })
}

/// A blob of a registry.
#[derive(Debug, Clone)]
pub struct Blob {
    /// The digest of the blob.
    pub digest: String,
    /// The media type of the blob.
    pub media_type: String,
    /// The content of the blob.
    pub bytes: Vec<u8>,
}

impl Blob {
    fn new(media_type: &str, bytes: Vec<u8>) -> Blob {
        Blob {
            digest: digest(&bytes),
            media_type: media_type.to_owned(),
            bytes,
        }
    }

    fn descriptor(&self) -> Value {
        json!({"mediaType": self.media_type, "digest": self.digest, "size": self.bytes.len()})
    }
}

/// How a layer is compressed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Compression {
    /// The layer is not compressed.
    Plain,
    /// Gzip, as most layers.
    Gzip,
    /// Zstandard, as newer builders use.
    Zstd,
}

/// A layer, built entry by entry.
pub struct Layer {
    tar: Builder<Vec<u8>>,
}

impl Layer {
    /// An empty layer.
    pub fn new() -> Layer {
        Layer {
            tar: Builder::new(Vec::new()),
        }
    }

    /// Adds a file owned by root.
    pub fn file(self, path: &str, mode: u32, content: impl AsRef<[u8]>) -> Layer {
        self.entry(path, EntryType::Regular, mode, (0, 0), "", content.as_ref())
    }

    /// Adds a directory owned by root.
    pub fn directory(self, path: &str, mode: u32) -> Layer {
        self.entry(path, EntryType::Directory, mode, (0, 0), "", &[])
    }

    /// Adds a symbolic link.
    pub fn symlink(self, path: &str, target: &str) -> Layer {
        self.entry(path, EntryType::Symlink, 0o777, (0, 0), target, &[])
    }

    /// Adds a hard link.
    pub fn hardlink(self, path: &str, target: &str) -> Layer {
        self.entry(path, EntryType::Link, 0o644, (0, 0), target, &[])
    }

    /// Adds a whiteout, which deletes `path` of the layers below.
    pub fn whiteout(self, path: &str) -> Layer {
        let marker = match path.rsplit_once('/') {
            Some((directory, name)) => format!("{directory}/.wh.{name}"),
            None => format!(".wh.{path}"),
        };
        self.file(&marker, 0o644, [])
    }

    /// Adds a character device.
    pub fn device(mut self, path: &str, major: u32, minor: u32) -> Layer {
        let mut header = Header::new_gnu();
        header.set_entry_type(EntryType::Char);
        header.set_mode(0o600);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(1_700_000_000);
        header.set_size(0);
        header.set_device_major(major).expect("a GNU header");
        header.set_device_minor(minor).expect("a GNU header");
        self.tar
            .append_data(&mut header, path, std::io::empty())
            .expect("an entry in memory");
        self
    }

    /// Adds any entry, with names as they are given, even invalid ones.
    pub fn entry(
        mut self,
        path: &str,
        kind: EntryType,
        mode: u32,
        owner: (u64, u64),
        link: &str,
        content: &[u8],
    ) -> Layer {
        let mut header = Header::new_gnu();
        header.set_entry_type(kind);
        header.set_mode(mode);
        header.set_uid(owner.0);
        header.set_gid(owner.1);
        header.set_mtime(1_700_000_000);
        header.set_size(content.len() as u64);
        let raw = header.as_gnu_mut().expect("a GNU header");
        assert!(
            path.len() <= raw.name.len() && link.len() <= raw.linkname.len(),
            "short names only"
        );
        raw.name[..path.len()].copy_from_slice(path.as_bytes());
        raw.linkname[..link.len()].copy_from_slice(link.as_bytes());
        header.set_cksum();
        self.tar
            .append(&header, content)
            .expect("an entry in memory");
        self
    }

    /// The tar archive.
    pub fn bytes(self) -> Vec<u8> {
        self.tar.into_inner().expect("an archive in memory")
    }
}

impl fmt::Debug for Layer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Layer of {} bytes", self.tar.get_ref().len())
    }
}

impl Default for Layer {
    fn default() -> Layer {
        Layer::new()
    }
}

/// An image for one platform or, made by [`Image::index`], for several.
#[derive(Debug, Clone)]
pub struct Image {
    layers: Vec<(Blob, String)>,
    config: Value,
    manifests: Vec<Blob>,
    blobs: Vec<Blob>,
}

impl Image {
    /// An image for linux/amd64 without layers.
    pub fn new() -> Image {
        let config = json!({
            "architecture": "amd64", "os": "linux", "created": "2024-01-02T03:04:05Z",
            "config": {"Env": ["PATH=/usr/local/bin:/usr/bin:/bin"]},
        });
        Image {
            layers: Vec::new(),
            config,
            manifests: Vec::new(),
            blobs: Vec::new(),
        }
        .sealed()
    }

    /// Adds a layer on top.
    pub fn layer(mut self, layer: Layer, compression: Compression) -> Image {
        let tar = layer.bytes();
        let diff_id = digest(&tar);
        let (kind, bytes) = match compression {
            Compression::Plain => ("application/vnd.oci.image.layer.v1.tar", tar),
            Compression::Gzip => ("application/vnd.oci.image.layer.v1.tar+gzip", gzip(&tar)),
            Compression::Zstd => {
                let bytes = zstd::encode_all(tar.as_slice(), 1).expect("zstd in memory");
                ("application/vnd.oci.image.layer.v1.tar+zstd", bytes)
            }
        };
        self.layers.push((Blob::new(kind, bytes), diff_id));
        self.sealed()
    }

    /// Changes fields of the image config, such as `Env` or `Cmd`.
    pub fn configured(mut self, change: Value) -> Image {
        let config = self.config["config"]
            .as_object_mut()
            .expect("a config is an object");
        for (key, value) in change.as_object().expect("a change is an object") {
            config.insert(key.clone(), value.clone());
        }
        self.sealed()
    }

    /// Changes the architecture.
    pub fn architecture(mut self, architecture: &str) -> Image {
        self.config["architecture"] = architecture.into();
        self.sealed()
    }

    /// Gives the top layer a wrong diff ID.
    pub fn with_wrong_diff_id(mut self) -> Image {
        let last = self.layers.last_mut().expect("a layer");
        last.1 = digest(b"something else");
        self.sealed()
    }

    /// Combines images into one for several platforms, each named `os/architecture`.
    pub fn index(images: &[(&str, &Image)]) -> Image {
        let mut blobs = Vec::new();
        let mut manifests = Vec::new();
        let mut entries = Vec::new();
        for (platform, image) in images {
            let (os, architecture) = platform.split_once('/').expect("os/architecture");
            let mut descriptor = image.manifests[0].descriptor();
            descriptor["platform"] = json!({"os": os, "architecture": architecture});
            entries.push(descriptor);
            blobs.extend(image.blobs());
            manifests.extend(image.manifests());
        }
        let index = json!({"schemaVersion": 2, "mediaType": INDEX, "manifests": entries});
        manifests.push(Blob::new(
            INDEX,
            serde_json::to_vec(&index).expect("JSON in memory"),
        ));
        Image {
            layers: Vec::new(),
            config: Value::Null,
            manifests,
            blobs,
        }
    }

    /// A small image: Debian's static busybox with all its commands, the users root and `alice`
    /// (UID 1000, also in the group `staff`), a setuid file, a file that can't be executed, and a
    /// file in `/srv/data`.
    pub fn busybox() -> Image {
        Image::new()
            .layer(busybox_layer(), Compression::Gzip)
            .configured(json!({"Cmd": ["sh"]}))
    }

    /// The blobs of the layers and the config.
    pub fn blobs(&self) -> Vec<Blob> {
        self.blobs.clone()
    }

    /// The manifests and, if there is one, the index at the end.
    pub fn manifests(&self) -> Vec<Blob> {
        self.manifests.clone()
    }

    /// The manifest or index that a tag refers to.
    pub fn top(&self) -> &[u8] {
        &self
            .manifests
            .last()
            .expect("an image has a manifest")
            .bytes
    }

    /// The image ID, which is the digest of the config.
    pub fn id(&self) -> String {
        self.blobs
            .last()
            .expect("an image has a config")
            .digest
            .clone()
    }

    /// The digests of the compressed layers, lowest first.
    pub fn layer_digests(&self) -> Vec<String> {
        self.layers
            .iter()
            .map(|(blob, _)| blob.digest.clone())
            .collect()
    }

    fn sealed(mut self) -> Image {
        let diff_ids: Vec<&String> = self.layers.iter().map(|(_, diff_id)| diff_id).collect();
        self.config["rootfs"] = json!({"type": "layers", "diff_ids": diff_ids});
        let history = vec![
            json!({"created": "2024-01-02T03:04:05Z", "created_by": "a test"});
            self.layers.len()
        ];
        self.config["history"] = history.into();
        let config = Blob::new(
            CONFIG,
            serde_json::to_vec(&self.config).expect("JSON in memory"),
        );
        let layers: Vec<Value> = self
            .layers
            .iter()
            .map(|(blob, _)| blob.descriptor())
            .collect();
        let manifest = json!({
            "schemaVersion": 2, "mediaType": MANIFEST, "config": config.descriptor(), "layers": layers,
        });
        self.manifests = vec![Blob::new(
            MANIFEST,
            serde_json::to_vec(&manifest).expect("JSON in memory"),
        )];
        self.blobs = self.layers.iter().map(|(blob, _)| blob.clone()).collect();
        self.blobs.push(config);
        self
    }
}

impl Default for Image {
    fn default() -> Image {
        Image::new()
    }
}

/// The layer of [`Image::busybox`].
pub fn busybox_layer() -> Layer {
    let program = images::busybox();
    let listed = Command::new(&program)
        .arg("--list")
        .output()
        .expect("busybox runs");
    let names = String::from_utf8(listed.stdout).expect("names");
    let mut layer = Layer::new();
    for (path, mode) in [
        ("bin", 0o755),
        ("etc", 0o755),
        ("tmp", 0o1777),
        ("root", 0o700),
        ("srv", 0o755),
        ("var", 0o755),
    ] {
        layer = layer.directory(path, mode);
    }
    layer = layer.file(
        "bin/busybox",
        0o755,
        std::fs::read(&program).expect("read busybox"),
    );
    for name in names.lines().filter(|name| *name != "busybox") {
        layer = layer.symlink(&format!("bin/{name}"), "busybox");
    }
    layer
        // `fetch HOST PORT PATH` prints a page. The wget of a static busybox needs shared
        // libraries.
        .file("bin/fetch", 0o755, FETCH)
        .file("bin/notexec", 0o644, "#!/bin/sh\necho never\n")
        .file("bin/asroot", 0o4755, "setuid, of no use\n")
        .file(
            "etc/passwd",
            0o644,
            "root:x:0:0:root:/root:/bin/sh\nalice:x:1000:1000:Alice:/home/alice:/bin/sh\n",
        )
        .file(
            "etc/group",
            0o644,
            "root:x:0:\nalice:x:1000:\nstaff:x:50:alice\n",
        )
        .directory("home", 0o755)
        .entry(
            "home/alice",
            EntryType::Directory,
            0o755,
            (1000, 1000),
            "",
            &[],
        )
        .entry("srv/data", EntryType::Directory, 0o750, (1000, 50), "", &[])
        .entry(
            "srv/data/seed",
            EntryType::Regular,
            0o640,
            (1000, 50),
            "",
            b"from the image\n",
        )
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).expect("gzip in memory");
    encoder.finish().expect("gzip in memory")
}
