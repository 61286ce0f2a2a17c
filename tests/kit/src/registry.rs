//! Debian's docker-registry, with prebuilt images and images of the test.

use std::fs;
use std::net::TcpStream;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use testkit::wait;

use crate::image::{Blob, Image, digest};
use crate::images;
use crate::namespaces::Namespaces;

/// The user name for registries that require a password.
pub const USER: &str = "reader";
/// The password that goes with [`USER`].
pub const PASSWORD: &str = "correct horse";
/// bcrypt of [`PASSWORD`], as htpasswd writes it.
const HASH: &str = "$2b$05$abcdefghijklmnopqrstuuHNbAKRhpaujgo33bRWs.NLUTJO3lOy2";

/// The file in the storage that has a line for each request.
const ACCESS_LOG: &str = "access.log";

/// A running docker-registry. Dropping it stops it.
#[derive(Debug)]
pub struct Registry {
    server: Child,
    storage: PathBuf,
    address: String,
}

impl Registry {
    /// Starts a registry in `namespaces` on a loopback port, with its storage in `directory`. With
    /// `auth`, it requires [`USER`] and [`PASSWORD`].
    pub fn start(
        namespaces: &Namespaces,
        directory: &Path,
        port: u16,
        auth: Option<()>,
    ) -> Registry {
        let mut command = Command::new(images::registry_program());
        namespaces.start_inside(&mut command);
        let registry = Registry::spawn(command, directory, port, auth);
        namespaces.enter(|| {
            wait::eventually("docker-registry listens", || {
                TcpStream::connect(&registry.address).ok()
            });
        });
        registry
    }

    /// Starts a registry by `command`, which may run it on another host. Does not wait until it
    /// listens.
    pub fn spawn(mut command: Command, directory: &Path, port: u16, auth: Option<()>) -> Registry {
        let storage = directory.join("docker/registry/v2");
        fs::create_dir_all(storage.join("blobs/sha256")).expect("the registry's storage");
        fs::create_dir_all(storage.join("repositories")).expect("the registry's storage");
        let address = format!("127.0.0.1:{port}");
        command
            .arg("serve")
            .arg(images::repository().join("tests/images/registry.yml"));
        command
            .env("REGISTRY_STORAGE_FILESYSTEM_ROOTDIRECTORY", directory)
            .env("REGISTRY_HTTP_ADDR", &address);
        if auth.is_some() {
            let file = directory.join("htpasswd");
            fs::write(&file, format!("{USER}:{HASH}\n")).expect("the password file");
            command.env("REGISTRY_AUTH", "htpasswd");
            command
                .env("REGISTRY_AUTH_HTPASSWD_REALM", "tests")
                .env("REGISTRY_AUTH_HTPASSWD_PATH", file);
        }
        let mut log = fs::File::options();
        let log = log.create(true).append(true).open(storage.join(ACCESS_LOG));
        command
            .env("REGISTRY_LOG_ACCESSLOG_DISABLED", "false")
            .stdin(Stdio::null())
            .stdout(log.expect("the registry's log"))
            .stderr(Stdio::null());
        let server = command.spawn().expect("docker-registry starts");
        Registry {
            server,
            storage,
            address,
        }
    }

    /// The process ID.
    pub fn pid(&self) -> i32 {
        i32::try_from(self.server.id()).expect("a process id is small")
    }

    /// Returns the host and port of the registry.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Adds an image built from Debian packages and returns its name.
    pub fn serve(&self, name: &str) -> String {
        let built = images::directory().join("registry/docker/registry/v2");
        for prefix in fs::read_dir(built.join("blobs/sha256"))
            .expect("the prebuilt blobs")
            .flatten()
        {
            for blob in fs::read_dir(prefix.path())
                .expect("the prebuilt blobs")
                .flatten()
            {
                let target = self.storage.join("blobs/sha256").join(prefix.file_name());
                fs::create_dir_all(&target).expect("a directory of blobs");
                let _ = symlink(blob.path(), target.join(blob.file_name()));
            }
        }
        let copied = Command::new("cp")
            .arg("-a")
            .arg(built.join("repositories").join(name))
            .arg(self.storage.join("repositories"))
            .status();
        assert!(
            copied.expect("cp runs").success(),
            "copy the repository {name}"
        );
        format!("{}/{name}:latest", self.address)
    }

    /// Adds an image as `name:tag`, or replaces it, and returns its full name.
    ///
    /// This writes docker-registry's files directly, because that is faster than a push.
    pub fn push(&self, name: &str, tag: &str, image: &Image) -> String {
        for blob in image.blobs() {
            self.blob(name, &blob);
        }
        for manifest in image.manifests() {
            self.blob(name, &manifest);
            let (kind, hex) = manifest.digest.split_once(':').expect("a digest");
            self.link(
                &format!("{name}/_manifests/revisions/{kind}/{hex}"),
                &manifest.digest,
            );
        }
        let top = digest(image.top());
        self.link(&format!("{name}/_manifests/tags/{tag}/current"), &top);
        let (kind, hex) = top.split_once(':').expect("a digest");
        self.link(
            &format!("{name}/_manifests/tags/{tag}/index/{kind}/{hex}"),
            &top,
        );
        format!("{}/{name}:{tag}", self.address)
    }

    /// How often a blob was downloaded from the registries that share this storage. A download is
    /// counted when it has ended.
    pub fn downloads(&self, digest: &str) -> usize {
        let log = fs::read_to_string(self.storage.join(ACCESS_LOG)).expect("the registry's log");
        let requests = log.lines().filter(|line| line.contains("\"GET "));
        requests
            .filter(|line| line.contains(&format!("/blobs/{digest} ")))
            .count()
    }

    /// Removes a tag.
    pub fn untag(&self, name: &str, tag: &str) {
        fs::remove_dir_all(
            self.storage
                .join(format!("repositories/{name}/_manifests/tags/{tag}")),
        )
        .expect("the tag was there");
    }

    fn blob(&self, name: &str, blob: &Blob) {
        let (kind, hex) = blob.digest.split_once(':').expect("a digest");
        let directory = self
            .storage
            .join(format!("blobs/{kind}/{}/{hex}", &hex[..2]));
        fs::create_dir_all(&directory).expect("the blob's directory");
        fs::write(directory.join("data"), &blob.bytes).expect("write the blob");
        self.link(&format!("{name}/_layers/{kind}/{hex}"), &blob.digest);
    }

    fn link(&self, path: &str, digest: &str) {
        let directory = self.storage.join("repositories").join(path);
        fs::create_dir_all(&directory).expect("the link's directory");
        fs::write(directory.join("link"), digest).expect("write the link");
    }
}

impl Drop for Registry {
    fn drop(&mut self) {
        let _ = self.server.kill();
        let _ = self.server.wait();
    }
}
