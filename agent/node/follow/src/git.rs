//! Reads a repository with the host's `git`, and only with the credentials that were made for it.

use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use model::following::{Head, Repository, TAGS};
use orchestrator::following::References;
use runtime::sandbox::Access;
use sys::error::at;
use sys::files::{self, Durable, if_there};
use sys::root::{Links, Root};

use crate::commit_tree::CommitTree;
use crate::error::Error;
use crate::output::{finish, one_line, output_of};
use crate::sandbox::{Disk, Program, Server, USER};
use crate::source::Source;

/// It trusts the key that a server has at the first contact, and no other one later.
const SSH: &str = r#"ssh -F /dev/null -o BatchMode=yes -o LogLevel=error \
    -o ConnectTimeout=20 -o ServerAliveInterval=20 \
    -o "IdentityFile=\"$HOME/key\"" -o IdentitiesOnly=yes -o IdentityAgent=none \
    -o "UserKnownHostsFile=\"$HOME/known_hosts\"" -o StrictHostKeyChecking=accept-new \
    -o UpdateHostKeys=no -o CheckHostIP=no"#;

/// The settings of each command: see git-config(1).
const SETTINGS: [(&str, &str); 7] = [
    // A password is only in a file. In the address, Git would put it on the command line of its
    // helper, which all users can read. The empty value turns the helpers of the host off.
    ("credential.helper", ""),
    (
        "credential.helper",
        r#"!f() { test "$1" = get && git credential-store --file "$HOME/credentials" get; }; f"#,
    ),
    ("gc.autoDetach", "false"),
    ("http.lowSpeedLimit", "1"),
    ("http.lowSpeedTime", "60"),
    // Large files are streamed, and one thread needs less memory than many.
    ("core.bigFileThreshold", "32m"),
    ("pack.threads", "1"),
];

/// The variables that name the certificates which `git` trusts.
const TRUST_VARIABLES: [&str; 4] = [
    "GIT_SSL_CAINFO",
    "GIT_SSL_CAPATH",
    "SSL_CERT_FILE",
    "SSL_CERT_DIR",
];

/// The time for asking for the newest commit in a sandbox, and for any other command there.
const QUESTION_TIME: Duration = Duration::from_mins(2);
const TRANSFER_TIME: Duration = Duration::from_mins(20);

/// The files in the home directory of `git`.
const KEY: &str = "key";
const KNOWN_HOSTS: &str = "known_hosts";
const CREDENTIALS: &str = "credentials";

/// The only reference of a clone. It tells the server which objects the next fetch can leave out.
const FETCHED: &str = "refs/fetched";
/// How far back a branch is searched for a commit that can't be fetched by its ID.
const SEARCHED_COMMITS: u32 = 500;

/// The most bytes of host keys that are kept. They are stored by the managers.
const MAX_KNOWN_HOSTS_BYTES: u64 = 16 << 10;

/// The rights that the authors and the server of a repository have on this host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trust {
    /// All that this process may do.
    Full,
    /// Nothing, so `git` runs in a [sandbox](crate::sandbox).
    None,
}

impl Trust {
    /// Returns the trust with which a command of this user reads the repository of a stack. Only
    /// root can make a sandbox, and has anything to lose to a server that the user has named.
    pub fn for_stack() -> Result<Trust, Error> {
        Ok(if runtime::sandbox::can_change_root()? {
            Trust::None
        } else {
            Trust::Full
        })
    }
}

/// A repository on its server.
pub struct Remote {
    source: Source,
    /// The home directory of `git` and `ssh`, with the repository's credentials.
    home: PathBuf,
    trust: Trust,
}

/// The directories that `git` works in. The clone is outside the tree, so that neither an image nor
/// a site gets it.
#[derive(Clone, Copy)]
struct Checkout<'a> {
    /// Keeps the objects of all followers of the repository.
    clone: &'a Path,
    /// Gets the files of a commit.
    tree: Option<&'a Path>,
}

/// A commit that the clone has.
pub(crate) struct Fetched {
    /// Its whole ID.
    pub(crate) id: String,
    /// The first line of its message.
    pub(crate) subject: String,
    /// The name of its author.
    pub(crate) author: String,
}

impl Remote {
    /// Writes the credentials of a repository to `home`, which is a private directory.
    pub fn open(repository: &Repository, home: &Path, trust: Trust) -> Result<Remote, Error> {
        let remote = Remote {
            source: Source::at(&repository.url),
            home: home.to_owned(),
            trust,
        };

        for (name, content) in [
            (KEY, &repository.private_key),
            (KNOWN_HOSTS, &repository.known_hosts),
            (CREDENTIALS, &remote.source.credentials()),
        ] {
            let path = home.join(name);
            files::replace(&path, content.as_bytes(), Durable::No).map_err(at(&path))?;
            remote.give_to_git(&path)?;
        }
        Ok(remote)
    }

    /// Returns the file with the repository's private key.
    pub(crate) fn key_file(&self) -> PathBuf {
        self.home.join(KEY)
    }

    /// Returns the keys of the ssh servers that have answered so far.
    pub fn known_hosts(&self) -> Result<String, Error> {
        let read = Root::at(&self.home, Links::Refuse)
            .and_then(|home| home.read(Path::new(KNOWN_HOSTS), MAX_KNOWN_HOSTS_BYTES));
        let bytes = read.map_err(at(&self.home.join(KNOWN_HOSTS)))?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Returns the branches and tags of the repository.
    pub fn references(&self) -> Result<References, Error> {
        let url = self.source.public_url();
        let listing = self.git(&["ls-remote", "--heads", "--tags", "--", &url], None)?;

        // An annotated tag is followed by a line with its commit, whose name ends with `^{}`.
        let mut references = References::new();
        for (id, name) in listing.lines().filter_map(|line| line.split_once('\t')) {
            if is_whole_id(id) {
                references.insert(name.trim_end_matches("^{}").to_owned(), id.to_owned());
            }
        }
        Ok(references)
    }

    /// Brings a commit into a clone, whose lock the caller has. `wanted` is its ID, the beginning
    /// of that, or the name of a tag. `head` is the newest commit of the follower.
    ///
    /// # Errors
    /// [`Error::TooLarge`] if it exceeds the limit of a sandbox. The clone is removed then.
    pub(crate) fn fetch(&self, wanted: &str, head: &Head, clone: &Path) -> Result<Fetched, Error> {
        // A `git` that was killed leaves locks, and earlier commits take room. Nothing here is
        // anybody's data.
        if self.can_reuse(clone)? {
            match self.find_or_fetch(wanted, head, clone) {
                Err(Error::Program(..) | Error::TooLarge(_)) => {}
                result => return result,
            }
        }

        self.empty_directory(clone)?;
        let format = if head.commit.len() == 40 {
            "sha1"
        } else {
            "sha256"
        };
        let init = ["init", "--quiet", "--bare", "--object-format", format];
        self.git(&init, Some(Checkout { clone, tree: None }))?;

        let fetched = self.find_or_fetch(wanted, head, clone);
        if fetched.is_err() {
            files::remove_tree(clone).map_err(at(clone))?;
        }
        fetched
    }

    /// Lists the files of a commit that was [fetched](Self::fetch).
    pub(crate) fn tree(&self, commit: &str, clone: &Path) -> Result<CommitTree, Error> {
        let checkout = Checkout { clone, tree: None };
        let listing = self.git(&["ls-tree", "-r", "-z", commit], Some(checkout))?;
        let mut tree = CommitTree::parse(&listing);

        tree.read_attributes(|path| {
            self.git(
                &["cat-file", "blob", &format!("{commit}:{path}")],
                Some(checkout),
            )
        })?;
        Ok(tree)
    }

    /// Makes `tree` a directory with the files of a commit that was [fetched](Self::fetch).
    pub(crate) fn check_out(&self, commit: &str, clone: &Path, tree: &Path) -> Result<(), Error> {
        self.empty_directory(tree)?;
        // The index describes another tree, and may be locked by a `git` that was killed.
        for name in ["index", "index.lock"] {
            files::remove(&clone.join(name)).map_err(at(clone))?;
        }

        let checkout = Checkout {
            clone,
            tree: Some(tree),
        };
        match self.git(&["read-tree", "--reset", "-u", commit], Some(checkout)) {
            Err(Error::Program(_, complaint)) => Err(Error::InvalidCommit(complaint)),
            result => result.map(drop),
        }
    }

    /// The settings of a repository can name programs, so root doesn't use that of a sandbox.
    fn can_reuse(&self, clone: &Path) -> Result<bool, Error> {
        let status = if_there(clone.symlink_metadata()).map_err(at(clone))?;
        Ok(status.is_some_and(|status| (status.uid() == USER) == (self.trust == Trust::None)))
    }

    fn find_or_fetch(&self, wanted: &str, head: &Head, clone: &Path) -> Result<Fetched, Error> {
        let checkout = Some(Checkout { clone, tree: None });
        let url = self.source.public_url();
        let fetch = |source: &str, commits: u32| {
            let depth = format!("--depth={commits}");
            let refspec = format!("+{source}:{FETCHED}");
            let arguments = [
                "fetch",
                "--quiet",
                "--no-tags",
                &depth,
                "--",
                &url,
                &refspec,
            ];
            self.git(&arguments, checkout)
        };

        if !is_id(wanted) {
            let tag = format!("{TAGS}{wanted}");
            if !self.references()?.contains_key(&tag) {
                return Err(Error::NoCommit(wanted.to_owned()));
            }
            fetch(&tag, 1)?;
            return self.describe(FETCHED, clone);
        }
        if let Ok(known) = self.describe(wanted, clone) {
            return Ok(known);
        }

        // No server sends a commit by the beginning of its ID, and not every one by the whole.
        match is_whole_id(wanted).then(|| fetch(wanted, 1)) {
            None | Some(Err(Error::Program(..))) => {
                let commits = if wanted == head.commit {
                    1
                } else {
                    SEARCHED_COMMITS
                };
                fetch(&head.reference, commits)?
            }
            Some(result) => result?,
        };
        self.describe(wanted, clone).map_err(|error| match error {
            Error::Program(..) => Error::NoCommit(wanted.to_owned()),
            other => other,
        })
    }

    fn describe(&self, revision: &str, clone: &Path) -> Result<Fetched, Error> {
        let commit = format!("{revision}^{{commit}}");
        let arguments = [
            "log",
            "-1",
            "--format=%H%n%<(80,trunc)%an%n%<(200,trunc)%s",
            &commit,
            "--",
        ];
        let output = self.git(&arguments, Some(Checkout { clone, tree: None }))?;

        let mut lines = output.splitn(3, '\n');
        let id = lines.next().unwrap_or_default();
        let mut next_text =
            || console::text::printable(&one_line(lines.next().unwrap_or_default()));
        if !is_whole_id(id) {
            return Err(Error::NoCommit(revision.to_owned()));
        }
        Ok(Fetched {
            id: id.to_owned(),
            author: next_text(),
            subject: next_text(),
        })
    }

    /// Makes an empty directory for `git`, in place of whatever is there.
    fn empty_directory(&self, path: &Path) -> Result<(), Error> {
        files::remove_tree(path).map_err(at(path))?;
        fs::create_dir_all(path).map_err(at(path))?;
        self.give_to_git(path)
    }

    /// Runs `git`, in a checkout if it has one, and returns its output.
    fn git(&self, arguments: &[&str], checkout: Option<Checkout<'_>>) -> Result<String, Error> {
        if self.trust == Trust::Full {
            let mut command = Command::new("git");
            self.prepare(&mut command, arguments, checkout);
            return finish(command, "git", "git");
        }

        let mut program = self.sandbox(checkout)?;
        self.prepare(&mut program.command, arguments, checkout);
        output_of("git", program.run()?)
    }

    fn prepare(&self, command: &mut Command, arguments: &[&str], checkout: Option<Checkout<'_>>) {
        command.args(arguments).current_dir(&self.home);
        command
            .env("HOME", &self.home)
            .env("GIT_SSH_COMMAND", SSH)
            .env("GIT_SSH_VARIANT", "ssh")
            .env("GIT_TERMINAL_PROMPT", "0");
        // The first three are set if a hook of Git runs `follow now`.
        for name in [
            "GIT_DIR",
            "GIT_WORK_TREE",
            "GIT_INDEX_FILE",
            "GIT_ASKPASS",
            "XDG_CONFIG_HOME",
        ] {
            command.env_remove(name);
        }

        command.env("GIT_CONFIG_COUNT", SETTINGS.len().to_string());
        for (index, (key, value)) in SETTINGS.into_iter().enumerate() {
            command.env(format!("GIT_CONFIG_KEY_{index}"), key);
            command.env(format!("GIT_CONFIG_VALUE_{index}"), value);
        }

        if let Some(Checkout { clone, tree }) = checkout {
            command.env("GIT_DIR", clone);
            if let Some(tree) = tree {
                command.current_dir(tree).env("GIT_WORK_TREE", tree);
            }
        }
    }

    /// Returns a sandbox with the credentials, the way to the repository, and a checkout.
    fn sandbox(&self, checkout: Option<Checkout<'_>>) -> Result<Program, Error> {
        let time = checkout.map_or(QUESTION_TIME, |_| TRANSFER_TIME);
        let mut program = Program::new("git", time).ok_or(Error::NotInstalled("git", "git"))?;

        let mut writable = Vec::new();
        if let Some(Checkout { clone, tree }) = checkout {
            writable.push(clone.to_owned());
            writable.extend(tree.map(Path::to_owned));
        }
        writable.push(self.home.join(KNOWN_HOSTS));
        program.disk = Disk::new(writable)?;

        program.share(&self.home.join(KEY), Access::Read);
        program.share(&self.home.join(CREDENTIALS), Access::Read);
        program.share(Path::new("/etc/gitconfig"), Access::Read);
        for name in TRUST_VARIABLES {
            if let Some(path) = std::env::var_os(name)
                && let Ok(path) = fs::canonicalize(path)
            {
                program.share(&path, Access::Read);
                program.command.env(name, path);
            }
        }

        if let Some(path) = self.source.local_path() {
            program.share(path, Access::Read);
            program.share(&path.with_added_extension("git"), Access::Read);
            // It belongs to another user. Git takes this setting only from a file.
            program.add_file(&self.home.join(".gitconfig"), "[safe]\ndirectory = *\n");
        }
        if let Some(proxy) = self.proxy() {
            let address = proxy.to_string_lossy();
            program.servers.extend(server_of_proxy(&address));
            program.command.env("all_proxy", &proxy);
            program
                .command
                .envs(first_variable(&["no_proxy", "NO_PROXY"]).map(|hosts| ("no_proxy", hosts)));
        }
        program.servers.extend(self.source.server());
        Ok(program)
    }

    /// Returns the proxy that this host has for the repository's protocol: see curl(1).
    fn proxy(&self) -> Option<OsString> {
        match self.source.url.split_once("://")?.0 {
            "https" => first_variable(&["https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY"]),
            "http" => first_variable(&["http_proxy", "all_proxy", "ALL_PROXY"]),
            _ => None,
        }
    }

    /// Lets the user of `git` own a file or an empty directory that this process has made.
    fn give_to_git(&self, path: &Path) -> Result<(), Error> {
        if self.trust == Trust::None {
            lchown(path, Some(USER), Some(USER)).map_err(at(path))?;
        }
        Ok(())
    }
}

/// Whether a text is the ID of a commit, or as much of its beginning as Git usually shows.
fn is_id(text: &str) -> bool {
    text.len() >= 7 && text.bytes().all(|digit| digit.is_ascii_hexdigit())
}

fn is_whole_id(text: &str) -> bool {
    [40, 64].contains(&text.len()) && is_id(text)
}

fn first_variable(names: &[&str]) -> Option<OsString> {
    let mut values = names.iter().filter_map(std::env::var_os);
    values.find(|value| !value.is_empty())
}

/// Reads `[SCHEME://]HOST[:PORT]` as curl does.
fn server_of_proxy(address: &str) -> Option<Server> {
    let (scheme, rest) = address.split_once("://").unwrap_or(("http", address));
    let default_port = if scheme == "https" { 443 } else { 1080 };
    Server::of(&format!("proxy://{rest}"), default_port)
}
