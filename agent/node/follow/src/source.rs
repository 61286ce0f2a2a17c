//! The notation `URL#BRANCH[:DIRECTORY]`, which Docker has for the context of a build.

use std::fmt;
use std::path::{Component, Path};
use std::str::FromStr;

use dockerfile::without_password;
use model::following::{BRANCHES, FollowerSpec, TAGS};
use url::Url;

use crate::error::Error;
use crate::sandbox::Server;

/// A branch of a repository, and the directory of its compose files. It is displayed without its
/// password.
#[derive(Clone, PartialEq, Eq)]
pub struct Source {
    /// Any address that Git accepts, except a relative path.
    pub url: String,
    /// The full name of a branch or a tag, or a pattern with one `*`.
    pub reference: String,
    /// A relative path without `..`; empty for the top.
    pub directory: String,
}

impl Source {
    /// Returns the source of a follower.
    pub fn of(spec: &FollowerSpec) -> Source {
        Source {
            url: spec.repository.clone(),
            reference: spec.reference.clone(),
            directory: spec.directory.clone(),
        }
    }

    /// Returns the top of the repository at an address.
    pub fn at(url: &str) -> Source {
        Source {
            url: url.to_owned(),
            reference: String::new(),
            directory: String::new(),
        }
    }

    /// Whether it stands for several branches, each of which gets a preview.
    pub fn has_previews(&self) -> bool {
        self.reference.starts_with(BRANCHES) && self.reference.contains('*')
    }

    /// Returns the name that Compose gives to the application of a clone, unless its files have
    /// one.
    pub fn default_name(&self) -> String {
        let path = match self.directory.as_str() {
            "" => without_ending(&self.url),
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

    /// Whether anybody on the way to the server can read and change the commits.
    pub fn is_unencrypted(&self) -> bool {
        self.url.starts_with("http://") || self.url.starts_with("git://")
    }

    /// Whether its address has a password.
    pub fn has_password(&self) -> bool {
        Url::parse(&self.url).is_ok_and(|url| url.password().is_some())
    }

    /// Puts a password or a token into its address.
    ///
    /// # Errors
    /// [`Error::NoUser`] unless that is an HTTP address with a user name.
    pub fn set_password(&mut self, password: &str) -> Result<(), Error> {
        let parsed = Url::parse(&self.url).ok();
        let has_user = |url: &Url| url.scheme().starts_with("http") && !url.username().is_empty();
        let mut url = parsed.filter(has_user).ok_or(Error::NoUser)?;

        // The crate encodes all other characters, but takes this one for an escape.
        let password = password.replace('%', "%25");
        url.set_password(Some(&password))
            .map_err(|()| Error::NoUser)?;
        self.url = url.into();
        Ok(())
    }

    /// Takes over the login of an `earlier` source with the same address, unless this has another.
    pub fn keep_login(&mut self, earlier: &Source) {
        let user = |source: &Source| Some(Url::parse(&source.url).ok()?.username().to_owned());
        let is_same_user =
            user(self).is_some_and(|own| own.is_empty()) || user(self) == user(earlier);
        if self.public_url() == earlier.public_url() && is_same_user && !self.has_password() {
            self.url.clone_from(&earlier.url);
        }
    }

    /// Takes over the spelling of a `known` address without a login, if that is the same
    /// repository. Forges accept theirs with and without `.git`.
    pub fn spell_like(&mut self, known: &str) {
        if self.local_path().is_some() {
            let directory = |source: &Source| {
                let path = source.local_path()?;
                let top = path.parent().filter(|_| path.ends_with(".git"));
                Some(top.unwrap_or(path).to_owned())
            };
            if directory(self) == directory(&Source::at(known)) {
                known.clone_into(&mut self.url);
            }
        } else if without_ending(&self.public_url()) == without_ending(known) {
            let ending = &known[without_ending(known).len()..];
            self.url = format!("{}{ending}", without_ending(&self.url));
        }
    }

    /// Returns its address without a login. The user name of ssh is no secret.
    pub fn public_url(&self) -> String {
        if self.uses_ssh() {
            self.url.clone()
        } else {
            without_password(&self.url)
        }
    }

    /// Returns its login as a line of git-credential-store(1); nothing if it has none.
    pub(crate) fn credentials(&self) -> String {
        let authority = self.url.split('/').nth(2).filter(|_| !self.uses_ssh());
        let Some((login, host)) = authority.and_then(|authority| authority.rsplit_once('@')) else {
            return String::new();
        };

        // A token may stand in the place of the user.
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let scheme = self.url.split(':').next().unwrap_or_default();
        format!("{scheme}://{user}:{password}@{host}\n")
    }

    /// Returns the directory of the repository, if that is on this host.
    pub fn local_path(&self) -> Option<&Path> {
        let path = self.url.strip_prefix("file://").unwrap_or(&self.url);
        path.starts_with('/').then(|| Path::new(path))
    }

    /// Returns the server of the repository; `None` if that is on this host.
    pub(crate) fn server(&self) -> Option<Server> {
        const SSH_PORT: u16 = 22;
        const GIT_PORT: u16 = 9418;

        if self.local_path().is_some() {
            None
        } else if self.url.starts_with("git://") {
            Server::of(&self.url, GIT_PORT)
        } else if self.url.contains("://") {
            Server::of(&self.url, SSH_PORT)
        } else {
            // In `[USER@]HOST:PATH`, an IPv6 address has brackets.
            let end = self.url.find("]:").map(|bracket| bracket + 1);
            let host = &self.url[..end.or_else(|| self.url.find(':'))?];
            Server::of(&format!("ssh://{host}"), SSH_PORT)
        }
    }
}

impl FromStr for Source {
    type Err = Error;

    fn from_str(text: &str) -> Result<Source, Error> {
        let invalid = || Error::Source(without_password(text));
        let (url, fragment) = text.rsplit_once('#').ok_or_else(invalid)?;
        let (branch, directory) = fragment.split_once(':').unwrap_or((fragment, ""));

        let is_url = !url.starts_with('-') && (url.starts_with('/') || url.contains(':'));
        let is_branch = !branch.is_empty()
            && !branch.contains(['?', '[', ' '])
            && branch.matches('*').count() <= 1;
        let mut parts = Path::new(directory).components();
        if !is_url || !is_branch || !parts.all(|part| matches!(part, Component::Normal(_))) {
            return Err(invalid());
        }

        Ok(Source {
            url: url.to_owned(),
            reference: full_name(branch),
            directory: directory.trim_end_matches('/').to_owned(),
        })
    }
}

fn without_ending(url: &str) -> &str {
    url.trim_end_matches('/').trim_end_matches(".git")
}

/// Completes the name of a branch, or a pattern. A pattern with a slash, such as
/// `preview/*`, is one of branches, and any other, such as `v*`, is one of tags.
fn full_name(name: &str) -> String {
    if name.starts_with(BRANCHES) || name.starts_with(TAGS) {
        name.to_owned()
    } else if name.contains('*') && !name.contains('/') {
        format!("{TAGS}{name}")
    } else {
        format!("{BRANCHES}{name}")
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let short = self.reference.splitn(3, '/').last();
        let short = short.filter(|short| full_name(short) == self.reference);
        write!(
            f,
            "{}#{}",
            self.public_url(),
            short.unwrap_or(&self.reference)
        )?;

        match self.directory.as_str() {
            "" => Ok(()),
            directory => write!(f, ":{directory}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(url: &str) -> Source {
        format!("{url}#main").parse().unwrap()
    }

    #[test]
    fn each_form_of_an_address_names_its_server() {
        for (url, expected) in [
            ("git@host:me/shop.git", Some(("host", 22))),
            ("git@[2001:db8::1]:shop", Some(("2001:db8::1", 22))),
            ("ssh://git@10.0.0.1:2222/shop", Some(("10.0.0.1", 2222))),
            ("https://me:secret@host/shop", Some(("host", 443))),
            ("http://host:3000/shop", Some(("host", 3000))),
            ("git://host/shop", Some(("host", 9418))),
            ("file:///srv/shop", None),
            ("/srv/shop", None),
        ] {
            let server = source(url).server();
            let found = server.as_ref().map(|server| (&*server.host, server.port));
            assert_eq!(found, expected, "{url}");
        }
    }

    #[test]
    fn a_repository_keeps_the_spelling_that_it_was_first_given() {
        for (url, known, expected) in [
            ("git@host:shop", "git@host:shop.git", "git@host:shop.git"),
            (
                "https://me:x@host/shop.git/",
                "https://host/shop",
                "https://me:x@host/shop",
            ),
            ("file:///srv/shop/.git", "/srv/shop/", "/srv/shop/"),
            ("/srv/shop.git", "/srv/shop", "/srv/shop.git"),
            ("git@host:blog", "git@host:shop.git", "git@host:blog"),
        ] {
            let mut source = source(url);
            source.spell_like(known);
            assert_eq!(source.url, expected);
        }
    }

    #[test]
    fn a_login_stays_with_its_address_and_its_user() {
        let mut earlier = source("https://me@host:3000/shop");
        earlier.set_password("a/b@c%41").unwrap();
        let login = "https://me:a%2Fb%40c%2541@host:3000\n";

        for (url, expected) in [
            ("https://host:3000/shop", login),
            ("https://me@host:3000/shop", login),
            ("https://token@host:3000/shop", "https://token:@host:3000\n"),
            (
                "https://me:new@host:3000/shop",
                "https://me:new@host:3000\n",
            ),
            ("https://other:3000/shop", ""),
            ("http://host:3000/shop", ""),
            ("ssh://git@host:3000/shop", ""),
        ] {
            let mut later = source(url);
            later.keep_login(&earlier);
            assert_eq!(later.credentials(), expected, "{url}");
        }
        assert!(source("git@host:shop").set_password("a").is_err());
    }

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
            ("host:shop#v*", "shop", true),
            ("host:shop#refs/heads/fix-*", "shop", true),
            ("host:shop#refs/tags/web/v*", "shop", true),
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
            "host:shop#*a*",
            "host:shop#main:../other",
            "host:shop#main:/etc",
        ] {
            let error = text.parse::<Source>().err().expect(text);
            assert!(!error.to_string().contains("secret"), "{error}");
        }
    }
}
