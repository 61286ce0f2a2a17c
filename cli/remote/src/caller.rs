//! The files, variables and input of the machine where a command was typed.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt;
use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use compose::{FileSystem, PathKind};
use registries::auth::CredentialSource;

use crate::answer::{self, Destination, Offers, Source};
use crate::link::Link;
use crate::sops::KeyHolder;
use crate::tree::{self, Listing};
use crate::wire::{self, ApplicationNames, CallerRequest, Recording};
use crate::{Error, compose_files, sops};

/// The name under which standard input is recorded.
const STANDARD_INPUT: &str = "";

const NOT_SENT: &str = "the client has not sent it; set the variables that its path needs on both machines, and use the same version of minictl";

/// The machine where a command was typed. The default is this one.
#[derive(Clone, Default)]
pub struct Caller(Role);

#[derive(Clone, Default)]
enum Role {
    /// The command runs where it was typed.
    #[default]
    Local,
    /// The command is about to be forwarded, and what is read is sent with it. The
    /// [reader](crate::reader) of a commit has this role too. Verbs never get such a caller.
    Client(Arc<Mutex<Outbox>>),
    /// The command was forwarded to this host, or has its files from the reader of a commit. Small
    /// files come from the recording.
    Server(Arc<Recording>, Arc<Link>),
}

/// What the client sends with a command, and what it lets the server ask for.
#[derive(Default)]
pub(crate) struct Outbox {
    pub(crate) recording: Recording,
    pub(crate) offers: Offers,
    /// The parent of this process, if it is the reader of a commit.
    parent: Option<Arc<dyn KeyHolder>>,
}

impl Caller {
    /// Receives a forwarded command on the server. Returns its caller and its command line.
    pub fn receive(mut stream: UnixStream) -> io::Result<(Caller, Vec<OsString>)> {
        let recording: Recording = wire::receive(&mut stream)?;
        let words = recording.words.clone();
        Ok((Caller::of_link(recording, Link::new(stream)), words))
    }

    pub(crate) fn of_link(recording: Recording, link: Link) -> Caller {
        Caller(Role::Server(Arc::new(recording), Arc::new(link)))
    }

    pub(crate) fn of_reader(
        parent: Arc<dyn KeyHolder>,
        variables: BTreeMap<String, String>,
    ) -> Caller {
        let mut outbox = Outbox {
            parent: Some(parent),
            ..Outbox::default()
        };
        outbox.recording.variables = variables;
        Caller(Role::Client(Arc::new(Mutex::new(outbox))))
    }

    /// Whether nobody has typed the command, because it deploys a commit of a followed branch.
    pub fn is_unattended(&self) -> bool {
        match &self.0 {
            Role::Local => false,
            Role::Client(_) => self.parent().is_some(),
            Role::Server(_, link) => link.is_to_reader(),
        }
    }

    /// Whether containers get copies of the caller's files, because those are on another machine or
    /// don't last.
    pub fn sends_files(&self) -> bool {
        matches!(self.0, Role::Server(..))
    }

    /// Returns what `read` has read and offered on this machine.
    pub(crate) fn record(read: impl FnOnce(&Caller) -> Result<(), Error>) -> Result<Outbox, Error> {
        let caller = Caller(Role::Client(Arc::default()));
        read(&caller)?;
        Ok(caller.take_outbox())
    }

    /// Returns what was read and offered so far.
    pub(crate) fn take_outbox(&self) -> Outbox {
        self.with_outbox(std::mem::take).unwrap_or_default()
    }

    /// Returns the connection to the caller, if that is another machine.
    pub fn link(&self) -> Option<&Link> {
        match &self.0 {
            Role::Server(_, link) => Some(link),
            Role::Local | Role::Client(_) => None,
        }
    }

    /// Refuses `what` if the caller [sends its files](Self::sends_files), and says what to do
    /// `instead`.
    pub fn require_same_machine(&self, what: &str, instead: &str) -> Result<(), Error> {
        match &self.0 {
            Role::Server(..) => Err(Error::needs_same_machine(what, instead)),
            Role::Local | Role::Client(_) => Ok(()),
        }
    }

    /// Returns the source of the credentials for registries.
    pub fn logins(&self) -> CredentialSource {
        match &self.0 {
            Role::Server(_, link) => CredentialSource::Provider(link.clone()),
            Role::Local | Role::Client(_) => CredentialSource::DockerConfig,
        }
    }

    /// Returns the working directory.
    pub fn directory(&self) -> io::Result<PathBuf> {
        match &self.0 {
            Role::Server(sent, _) => Ok(sent.directory.clone()),
            Role::Local | Role::Client(_) => std::env::current_dir(),
        }
    }

    /// Returns the environment. A server gets only the variables that the command line or one of
    /// its files names.
    pub fn variables(&self) -> BTreeMap<String, String> {
        match &self.0 {
            Role::Server(sent, _) => sent.variables.clone(),
            Role::Client(_) if self.is_unattended() => {
                let given = self.with_outbox(|outbox| outbox.recording.variables.clone());
                given.unwrap_or_default()
            }
            Role::Local | Role::Client(_) => answer::environment(),
        }
    }

    /// Returns one of the [`variables`](Self::variables).
    pub fn variable(&self, name: &str) -> Option<String> {
        self.variables().remove(name)
    }

    /// Returns the git commit of the project in `directory`, such as `1a2b3c4-dirty`.
    pub fn commit(&self, directory: &Path) -> Option<String> {
        if let Role::Server(sent, _) = &self.0 {
            return sent.commit.clone();
        }
        let commit = crate::git::commit(directory);
        self.with_outbox(|outbox| outbox.recording.commit.clone_from(&commit));
        commit
    }

    /// Returns the parts of a followed commit that were read or listed so far, without a checksum.
    pub fn inputs_of_commit(&self) -> io::Result<model::following::Inputs> {
        let link = self.link().ok_or(io::ErrorKind::NotConnected)?;
        link.ask(&CallerRequest::Inputs)
    }

    /// Returns the application in the working directory; `None` if there is no compose file.
    ///
    /// # Errors
    /// Its files can't be loaded.
    pub fn application(&self) -> Result<Option<ApplicationNames>, Error> {
        match &self.0 {
            Role::Server(sent, _) => sent.application.clone().transpose().map_err(Error::from),
            Role::Local | Role::Client(_) => compose_files::application_names(self),
        }
    }

    /// Whether the command was meant for another manager, which is off. It must then leave the
    /// containers and projects of this host alone.
    pub fn meant_another_manager(&self) -> bool {
        matches!(&self.0, Role::Server(sent, _) if sent.is_for_stand_in)
    }

    /// Returns the caller's small files.
    pub fn files(&self) -> FileSystem {
        let reader = self.clone();
        let inspector = self.clone();
        let decrypter = self.clone();
        FileSystem::new(
            move |path| reader.read(path),
            move |path| inspector.kind(path),
        )
        .with_decryption(move |path, content| decrypter.decrypt(path, content))
    }

    /// Reads all of standard input, which is a small text.
    pub fn read_input(&self) -> io::Result<String> {
        let mut bytes = Vec::new();
        let bytes = self.read_with(Path::new(STANDARD_INPUT), || {
            io::stdin().read_to_end(&mut bytes).map(|_| bytes)
        })?;
        io::read_to_string(&bytes[..])
    }

    /// Makes the caller send its standard input. Call it before reading from there. `raw` is for a
    /// container with a terminal.
    pub fn open_input(&self, raw: bool) -> io::Result<()> {
        self.link()
            .map_or(Ok(()), |link| link.ask(&CallerRequest::Input { raw }))
    }

    /// Writes a small file that the command line names.
    pub fn write(&self, path: &Path, content: &[u8]) -> Result<(), Error> {
        match self.link() {
            Some(link) => link
                .write(path, |out| Ok(out.write_all(content)?))
                .map(drop),
            None => sys::root::refuse_link(path)
                .and_then(|()| std::fs::write(path, content))
                .map_err(|error| format!("can't write {}: {error}", path.display()).into()),
        }
    }

    /// Lets `write` write a large file that the command line names. The file is replaced only when
    /// it is complete, and only its owner may read it.
    pub fn replace<E: From<io::Error>>(
        &self,
        path: &Path,
        write: impl FnOnce(&mut dyn Write) -> Result<(), E>,
    ) -> Result<(), E> {
        match self.link() {
            Some(link) => link.write(path, write).map(drop),
            None => console::file::replace(path, write),
        }
    }

    /// Lists a tree that the command line names. With `follow`, it may be a link to the tree;
    /// another machine has decided that when it offered the tree.
    pub fn list(&self, root: &Path, follow: bool) -> io::Result<Listing> {
        match self.link() {
            Some(link) => link.list(root, Vec::new()),
            None => tree::list(root, follow, |_, _| true),
        }
    }

    /// Makes `copy` like the caller's tree at `root`, whose [listing](Self::list) is `wanted`.
    pub fn update(&self, root: &Path, wanted: &Listing, copy: &Path) -> io::Result<()> {
        if let Some(link) = self.link() {
            return link.update(root, wanted, copy);
        }

        let duplicate = |name: &&PathBuf| {
            std::fs::copy(tree::below(root, name), tree::below(copy, name)).map(drop)
        };
        tree::update(copy, wanted, |names| names.iter().try_for_each(duplicate))
            // Half a copy may have filled the disk.
            .or_else(|error| sys::files::remove_tree(copy).and(Err(error)))
    }

    /// Copies the archive of a container's `source` to a `target` that the command line names, by
    /// the rules of `docker cp`. Returns the bytes of all files.
    pub fn receive_copy(
        &self,
        mut archive: impl Read,
        source: &Path,
        target: &Path,
        keep_owners: bool,
    ) -> io::Result<u64> {
        match self.link() {
            Some(link) => link.write(target, |out| io::copy(&mut archive, out).map(drop)),
            None => crate::unpack::unpack(archive, source, target, keep_owners),
        }
    }

    /// Reads a small file.
    pub(crate) fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.read_with(path, || std::fs::read(path))
    }

    /// Reads a Dockerfile or an ignore file. If it is in the context, its links must stay in there.
    pub(crate) fn read_for_build(&self, context: &Path, path: &Path) -> io::Result<Vec<u8>> {
        self.with_outbox(|outbox| outbox.recording.build_files.push(path.to_owned()));
        let read = || sys::root::read_named(context, path, dockerfile::MAX_BYTES);
        self.read_with(path, read).map_err(sys::root::explain)
    }

    /// Sends a small file with the command. An error is recorded too, and the server reports it if
    /// it needs the file.
    pub(crate) fn attach(&self, path: &Path) {
        let _ = self.files().read_plain(path);
    }

    /// Returns the plain text of a file; `None` if it is not encrypted. The keys are on the machine
    /// where the command was typed, so a server gets the plain text from there.
    fn decrypt(&self, path: &Path, content: &[u8]) -> io::Result<Option<Vec<u8>>> {
        let parent = self.parent();
        let keys = match (&self.0, &parent) {
            (Role::Server(sent, _), _) => {
                return match sent.decrypted.get(path) {
                    Some(plain) => plain.clone().map(Some).map_err(io::Error::other),
                    None if sops::looks_encrypted(content) => Err(io::Error::other(NOT_SENT)),
                    None => Ok(None),
                };
            }
            (_, Some(parent)) => sops::Keys::OfStack(parent.as_ref()),
            (_, None) => sops::Keys::OfUser,
        };
        let result = sops::decrypt(path, content, keys).transpose();
        if let Some(result) = &result {
            let copy = result.as_ref().cloned().map_err(ToString::to_string);
            self.with_outbox(|outbox| outbox.recording.decrypted.insert(path.to_owned(), copy));
        }
        result.transpose()
    }

    /// Lets the server read a file or a directory.
    pub(crate) fn offer(&self, path: &Path, source: Source) {
        self.with_outbox(|outbox| {
            let sources = &mut outbox.offers.sources;
            sources.entry(path.to_owned()).or_default().push(source);
        });
    }

    /// Lets the server use an SSH agent: the one at `socket`, or else the default one.
    pub(crate) fn offer_agent(&self, id: &str, socket: Option<&Path>) {
        self.with_outbox(|outbox| {
            let sockets = &mut outbox.offers.agents.sockets;
            sockets.insert(id.to_owned(), socket.map(Path::to_owned));
        });
    }

    /// Lets the server write to a path.
    pub(crate) fn expect(&self, path: &Path, destination: Destination) {
        self.with_outbox(|outbox| {
            outbox
                .offers
                .destinations
                .insert(path.to_owned(), destination)
        });
    }

    fn read_with(
        &self,
        path: &Path,
        read: impl FnOnce() -> io::Result<Vec<u8>>,
    ) -> io::Result<Vec<u8>> {
        let known = match &self.0 {
            Role::Local => return read(),
            Role::Client(_) => self
                .with_outbox(|outbox| outbox.recording.files.get(path).cloned())
                .flatten(),
            Role::Server(sent, _) => {
                let known = sent.files.get(path).cloned();
                Some(known.ok_or_else(|| io::Error::other(NOT_SENT))?)
            }
        };
        if let Some(known) = known {
            return known.map_err(io::Error::from_raw_os_error);
        }
        let result = read();
        let copy = result.as_ref().cloned().map_err(wire::error_number);
        self.with_outbox(|outbox| outbox.recording.files.insert(path.to_owned(), copy));
        result
    }

    fn kind(&self, path: &Path) -> PathKind {
        if let Role::Server(sent, _) = &self.0 {
            return sent.kinds.get(path).copied().unwrap_or(PathKind::Other);
        }
        let kind = FileSystem::default().kind(path);
        self.with_outbox(|outbox| outbox.recording.kinds.insert(path.to_owned(), kind));
        kind
    }

    fn parent(&self) -> Option<Arc<dyn KeyHolder>> {
        self.with_outbox(|outbox| outbox.parent.clone()).flatten()
    }

    /// Calls `act` if the command is about to be forwarded.
    fn with_outbox<T>(&self, act: impl FnOnce(&mut Outbox) -> T) -> Option<T> {
        match &self.0 {
            Role::Client(outbox) => Some(act(&mut outbox
                .lock()
                .unwrap_or_else(PoisonError::into_inner))),
            Role::Local | Role::Server(..) => None,
        }
    }
}

// The recording may contain secrets.
impl fmt::Debug for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Caller").finish_non_exhaustive()
    }
}
