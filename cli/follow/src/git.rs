//! Reads a repository with the host's `git`, and only with the follower's own credentials.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use dockerfile::without_password;
use model::following::Follower;
use sys::error::at;
use sys::files::{self, Durable};

use crate::error::Error;
use crate::output::finish;
use crate::source::Source;

/// It trusts the key that a server has at the first contact, and no other one later.
const SSH: &str = r#"ssh -F /dev/null -o BatchMode=yes -o LogLevel=error \
    -o ConnectTimeout=20 -o ServerAliveInterval=20 \
    -o "IdentityFile=\"$HOME/key\"" -o IdentitiesOnly=yes -o IdentityAgent=none \
    -o "UserKnownHostsFile=\"$HOME/known_hosts\"" -o StrictHostKeyChecking=accept-new \
    -o UpdateHostKeys=no"#;

/// The settings of each command: see git-config(1).
const SETTINGS: [(&str, &str); 4] = [
    ("credential.helper", ""),
    ("gc.autoDetach", "false"),
    ("http.lowSpeedLimit", "1"),
    ("http.lowSpeedTime", "60"),
];

/// The repository of a follower.
pub struct Remote {
    source: Source,
    /// The home directory of `git` and `ssh`, with the follower's key.
    home: PathBuf,
}

impl Remote {
    /// Writes the keys of a follower to `home`, which is a private directory.
    pub fn open(follower: &Follower, home: &Path) -> Result<Remote, Error> {
        for (name, content) in [
            ("key", &follower.private_key),
            ("known_hosts", &follower.known_hosts),
        ] {
            let path = home.join(name);
            files::replace(&path, content.as_bytes(), Durable::No).map_err(at(&path))?;
        }

        Ok(Remote {
            source: Source::of(&follower.spec),
            home: home.to_owned(),
        })
    }

    /// Returns the file with the follower's private key.
    pub(crate) fn key_file(&self) -> PathBuf {
        self.home.join("key")
    }

    /// Returns the keys of the ssh servers that have answered so far.
    pub fn known_hosts(&self) -> Result<String, Error> {
        let path = self.home.join("known_hosts");
        Ok(fs::read_to_string(&path).map_err(at(&path))?)
    }

    /// Returns the ID of the commit that the branch refers to.
    ///
    /// # Errors
    /// [`Error::NoBranch`] if the repository can be read, but lacks the branch.
    pub fn head(&self) -> Result<String, Error> {
        let branch = self.full_branch();
        let mut command = self.git();
        command.args(["ls-remote", "--", &self.public_url(), &branch]);
        let listing = finish(command, "git", "git")?;

        // Git also lists the names that only end like this one.
        let mut lines = listing.lines().filter_map(|line| line.split_once('\t'));
        let is_id = |id: &str| id.len() >= 40 && id.bytes().all(|digit| digit.is_ascii_hexdigit());
        match lines.find(|(id, name)| *name == branch && is_id(id)) {
            Some((id, _)) => Ok(id.to_owned()),
            None => Err(Error::NoBranch(self.source.branch.clone())),
        }
    }

    /// Makes `tree` the files of a commit. `repository` keeps the objects for the next time.
    pub(crate) fn check_out(
        &self,
        commit: &str,
        repository: &Path,
        tree: &Path,
    ) -> Result<(), Error> {
        // A `git` that was killed leaves locks or half a checkout. Nothing here is anybody's data.
        if repository.exists() && self.update(commit, repository, tree).is_ok() {
            return Ok(());
        }
        for path in [repository, tree] {
            files::remove_tree(path).map_err(at(path))?;
        }

        fs::create_dir_all(tree).map_err(at(tree))?;
        let format = if commit.len() == 40 { "sha1" } else { "sha256" };
        let arguments = ["init", "--quiet", "--object-format", format];
        self.git_in(repository, tree, &arguments)?;
        self.update(commit, repository, tree)
    }

    fn update(&self, commit: &str, repository: &Path, tree: &Path) -> Result<(), Error> {
        let git = |arguments: &[&str]| self.git_in(repository, tree, arguments);
        // Relative addresses of submodules begin at this one.
        git(&["config", "remote.origin.url", &self.public_url()])?;

        // Not every server sends a commit by its ID.
        let fetch =
            |what: &str| git(&["fetch", "--quiet", "--no-tags", "--depth=1", "origin", what]);
        fetch(commit).or_else(|_| fetch(&self.full_branch()))?;

        git(&["checkout", "--quiet", "--force", "--detach", commit])?;
        git(&["clean", "--quiet", "-ffdx"])?;
        Ok(())
    }

    /// Adds the submodules to a tree that is [checked out](Self::check_out).
    pub(crate) fn add_submodules(&self, repository: &Path, tree: &Path) -> Result<(), Error> {
        if !tree.join(".gitmodules").exists() {
            return Ok(());
        }

        let git = |arguments: &[&str]| self.git_in(repository, tree, arguments);
        git(&["submodule", "--quiet", "sync", "--recursive"])?;
        git(&[
            "submodule",
            "--quiet",
            "update",
            "--init",
            "--force",
            "--recursive",
        ])
    }

    /// The repository is outside the tree, so that neither an image nor a site gets it.
    fn git_in(&self, repository: &Path, tree: &Path, arguments: &[&str]) -> Result<(), Error> {
        let mut command = self.git();
        command.args(arguments).current_dir(tree);
        command
            .env("GIT_DIR", repository)
            .env("GIT_WORK_TREE", tree);
        finish(command, "git", "git").map(drop)
    }

    fn git(&self) -> Command {
        let mut command = Command::new("git");
        command.current_dir(&self.home).env("HOME", &self.home);
        command
            .env("GIT_SSH_COMMAND", SSH)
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

        // A password is only in the environment: all users can read a command line.
        let login = format!("url.{}.insteadOf", origin(&self.source.url));
        let public_origin = origin(&self.public_url());
        let mut settings = SETTINGS.to_vec();
        if self.public_url() != self.source.url {
            settings.push((&login, &public_origin));
        }
        command.env("GIT_CONFIG_COUNT", settings.len().to_string());
        for (index, (key, value)) in settings.into_iter().enumerate() {
            command.env(format!("GIT_CONFIG_KEY_{index}"), key);
            command.env(format!("GIT_CONFIG_VALUE_{index}"), value);
        }
        command
    }

    fn public_url(&self) -> String {
        if self.source.uses_ssh() {
            self.source.url.clone()
        } else {
            without_password(&self.source.url)
        }
    }

    /// With a short name, Git would prefer a tag.
    fn full_branch(&self) -> String {
        format!("refs/heads/{}", self.source.branch)
    }
}

/// Returns a URL up to the slash after its host.
fn origin(url: &str) -> String {
    url.split_inclusive('/').take(3).collect()
}
