//! The notation `URL#BRANCH[:DIRECTORY]`, which Docker has for the context of a build.

use std::fmt;
use std::path::{Component, Path};
use std::str::FromStr;

use dockerfile::without_password;
use model::following::FollowerSpec;

use crate::error::Error;

/// A branch of a repository, and the directory of its compose files. It is displayed without its
/// password.
#[derive(Clone, PartialEq, Eq)]
pub struct Source {
    /// Any address that Git accepts, except a relative path.
    pub url: String,
    /// The name of the branch.
    pub branch: String,
    /// A relative path without `..`; empty for the top.
    pub directory: String,
}

impl Source {
    /// Returns the source of a follower.
    pub fn of(spec: &FollowerSpec) -> Source {
        Source {
            url: spec.url.clone(),
            branch: spec.branch.clone(),
            directory: spec.directory.clone(),
        }
    }

    /// Returns the name that Compose gives to the application of a clone, unless its files have
    /// one.
    pub fn default_name(&self) -> String {
        let path = match self.directory.as_str() {
            "" => self.url.trim_end_matches('/').trim_end_matches(".git"),
            directory => directory,
        };
        let last = path.rsplit(['/', ':']).find(|part| !part.is_empty());

        let mut name = last.unwrap_or_default().to_lowercase();
        name.retain(|letter| letter.is_ascii_alphanumeric() || "_-".contains(letter));
        name.trim_start_matches(['_', '-']).to_owned()
    }

    /// Whether both are the same files, apart from a password.
    pub fn is_same(&self, other: &Source) -> bool {
        self.to_string() == other.to_string()
    }

    /// Whether Git reaches it with ssh: `ssh://HOST/PATH`, or `[USER@]HOST:PATH`.
    pub fn uses_ssh(&self) -> bool {
        self.url.starts_with("ssh://") || !(self.url.contains("://") || self.url.starts_with('/'))
    }
}

impl FromStr for Source {
    type Err = Error;

    fn from_str(text: &str) -> Result<Source, Error> {
        let invalid = || Error::Source(without_password(text));
        let (url, fragment) = text.rsplit_once('#').ok_or_else(invalid)?;
        let (branch, directory) = fragment.split_once(':').unwrap_or((fragment, ""));

        let is_url = !url.starts_with('-') && (url.starts_with('/') || url.contains(':'));
        let is_branch = !branch.is_empty() && !branch.contains(['*', '?', '[', ' ']);
        let mut parts = Path::new(directory).components();
        if !is_url || !is_branch || !parts.all(|part| matches!(part, Component::Normal(_))) {
            return Err(invalid());
        }

        Ok(Source {
            url: url.to_owned(),
            branch: branch.trim_start_matches("refs/heads/").to_owned(),
            directory: directory.trim_end_matches('/').to_owned(),
        })
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The user name of ssh is no secret.
        let url = if self.uses_ssh() {
            self.url.clone()
        } else {
            without_password(&self.url)
        };
        write!(f, "{url}#{}", self.branch)?;

        match self.directory.as_str() {
            "" => Ok(()),
            directory => write!(f, ":{directory}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_source_has_a_branch_and_never_shows_its_password() {
        for (text, name, uses_ssh) in [
            ("git@host:me/Shop.git#main", "shop", true),
            ("host:shop#release/2", "shop", true),
            (
                "ssh://git@host:22/me/example.org.git/#main",
                "exampleorg",
                true,
            ),
            (
                "https://me:secret@host/all.git#main:apps/blog",
                "blog",
                false,
            ),
            ("/srv/shop/.git#main", "shop", false),
        ] {
            let source: Source = text.parse().unwrap();
            assert_eq!(source.default_name(), name);
            assert_eq!(source.uses_ssh(), uses_ssh, "{text}");
            assert_eq!(source.to_string(), text.replace("me:secret@", ""));
        }

        for text in [
            "https://me:secret@host/shop.git",
            "host:shop#",
            "shop#main",
            "-o:x#main",
            "host:shop#ma*",
            "host:shop#main:../other",
            "host:shop#main:/etc",
        ] {
            let error = text.parse::<Source>().err().expect(text);
            assert!(!error.to_string().contains("secret"), "{error}");
        }
    }
}
