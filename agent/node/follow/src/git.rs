//! Reads a repository with the host's `git`, and only with the follower's own credentials.

use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use model::following::Follower;
use runtime::sandbox::Access;
use sys::error::at;
use sys::files::{self, Durable, if_there};
use sys::root::{Links, Root};

use crate::error::Error;
use crate::output::{finish, output_of};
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

/// The repository of a follower.
pub struct Remote {
    source: Source,
    /// The home directory of `git` and `ssh`, with the follower's credentials.
    home: PathBuf,
    trust: Trust,
}

/// The directories of a commit. The repository is outside the tree, so that neither an image nor a
/// site gets it.
pub(crate) struct Checkout {
    /// Keeps the objects for the next time.
    pub(crate) repository: PathBuf,
    /// Has the files of the commit.
    pub(crate) tree: PathBuf,
}

impl Remote {
    /// Writes the credentials of a follower to `home`, which is a private directory.
    pub fn open(follower: &Follower, home: &Path, trust: Trust) -> Result<Remote, Error> {
        let remote = Remote {
            source: Source::of(&follower.spec),
            home: home.to_owned(),
            trust,
        };

        for (name, content) in [
            (KEY, &follower.private_key),
            (KNOWN_HOSTS, &follower.known_hosts),
            (CREDENTIALS, &remote.source.credentials()),
        ] {
            let path = home.join(name);
            files::replace(&path, content.as_bytes(), Durable::No).map_err(at(&path))?;
            remote.give_to_git(&path)?;
        }
        Ok(remote)
    }

    /// Returns the file with the follower's private key.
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

    /// Returns the ID of the commit that the branch refers to.
    ///
    /// # Errors
    /// [`Error::NoBranch`] if the repository can be read, but lacks the branch.
    pub fn head(&self) -> Result<String, Error> {
        let branch = self.full_branch();
        let listing = self.git(
            &["ls-remote", "--", &self.source.public_url(), &branch],
            None,
        )?;

        // Git also lists the names that only end like this one.
        let mut lines = listing.lines().filter_map(|line| line.split_once('\t'));
        let is_id = |id: &str| {
            [40, 64].contains(&id.len()) && id.bytes().all(|digit| digit.is_ascii_hexdigit())
        };
        match lines.find(|(id, name)| *name == branch && is_id(id)) {
            Some((id, _)) => Ok(id.to_owned()),
            None => Err(Error::NoBranch(self.source.branch.clone())),
        }
    }

    /// Makes the tree of a checkout the files of a commit.
    ///
    /// # Errors
    /// [`Error::TooLarge`] if they exceed the limit of a sandbox. They are removed again then.
    pub(crate) fn check_out(&self, commit: &str, checkout: &Checkout) -> Result<(), Error> {
        // A `git` that was killed leaves locks or half a checkout, and earlier commits take room.
        // Nothing here is anybody's data.
        if self.can_reuse(checkout)? && self.update(commit, checkout).is_ok() {
            return Ok(());
        }
        checkout.remove()?;

        for path in [&checkout.repository, &checkout.tree] {
            fs::create_dir_all(path).map_err(at(path))?;
            self.give_to_git(path)?;
        }
        let format = if commit.len() == 40 { "sha1" } else { "sha256" };
        self.git(
            &["init", "--quiet", "--object-format", format],
            Some(checkout),
        )?;

        let updated = self.update(commit, checkout);
        if updated.is_err() {
            checkout.remove()?;
        }
        updated
    }

    /// The settings of a repository can name programs, so root doesn't use that of a sandbox.
    fn can_reuse(&self, checkout: &Checkout) -> Result<bool, Error> {
        let path = &checkout.repository;
        let status = if_there(path.symlink_metadata()).map_err(at(path))?;
        Ok(status.is_some_and(|status| (status.uid() == USER) == (self.trust == Trust::None)))
    }

    fn update(&self, commit: &str, checkout: &Checkout) -> Result<(), Error> {
        let git = |arguments: &[&str]| self.git(arguments, Some(checkout));
        let url = self.source.public_url();

        // Not every server sends a commit by its ID.
        let fetch = |what: &str| {
            git(&[
                "fetch",
                "--quiet",
                "--no-tags",
                "--depth=1",
                "--",
                &url,
                what,
            ])
        };
        match fetch(commit) {
            Err(Error::Program(..)) => fetch(&self.full_branch())?,
            fetched => fetched?,
        };

        match git(&["checkout", "--quiet", "--force", "--detach", commit]) {
            Err(Error::Program(_, complaint)) if is_about_commit(&complaint) => {
                return Err(Error::InvalidCommit(complaint));
            }
            checked_out => checked_out?,
        };
        git(&["clean", "--quiet", "-ffdx"])?;
        Ok(())
    }

    /// Runs `git`, in a checkout if it has one, and returns its output.
    fn git(&self, arguments: &[&str], checkout: Option<&Checkout>) -> Result<String, Error> {
        if self.trust == Trust::Full {
            let mut command = Command::new("git");
            self.prepare(&mut command, arguments, checkout);
            return finish(command, "git", "git");
        }

        let mut program = self.sandbox(checkout)?;
        self.prepare(&mut program.command, arguments, checkout);
        output_of("git", program.run()?)
    }

    fn prepare(&self, command: &mut Command, arguments: &[&str], checkout: Option<&Checkout>) {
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

        if let Some(Checkout { repository, tree }) = checkout {
            command.current_dir(tree);
            command
                .env("GIT_DIR", repository)
                .env("GIT_WORK_TREE", tree);
        }
    }

    /// Returns a sandbox with the credentials, the way to the repository, and a checkout.
    fn sandbox(&self, checkout: Option<&Checkout>) -> Result<Program, Error> {
        let time = checkout.map_or(QUESTION_TIME, |_| TRANSFER_TIME);
        let mut program = Program::new("git", time).ok_or(Error::NotInstalled("git", "git"))?;

        let mut writable = Vec::new();
        if let Some(Checkout { repository, tree }) = checkout {
            writable.extend([repository.clone(), tree.clone()]);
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

    /// With a short name, Git would prefer a tag.
    fn full_branch(&self) -> String {
        format!("refs/heads/{}", self.source.branch)
    }
}

impl Checkout {
    fn remove(&self) -> Result<(), Error> {
        for path in [&self.repository, &self.tree] {
            files::remove_tree(path).map_err(at(path))?;
        }
        Ok(())
    }
}

/// Whether a checkout has failed for what the commit contains. Other failures, such as a full disk,
/// may pass.
fn is_about_commit(complaint: &str) -> bool {
    let complaint = complaint.to_lowercase();
    ["invalid path", "name too long", "out of memory"]
        .iter()
        .any(|words| complaint.contains(words))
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
