//! The URLs of `ADD` and of build contexts.

use serde::Serialize;

/// A parameter of a Git URL that can't be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid parameter {name} in the Git URL: {why}")]
pub struct GitUrlError {
    /// The name of the parameter.
    pub name: String,
    /// What is wrong with it.
    pub why: &'static str,
}

/// A directory of a commit in a Git repository.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct GitSource {
    /// The URL of the repository, without query and fragment.
    pub address: String,
    /// The branch, tag or commit; `None` is the default branch.
    pub reference: Option<String>,
    /// The directory in the repository; `None` is all of it.
    pub directory: Option<String>,
    /// The expected commit, or a prefix of it.
    pub checksum: Option<String>,
    /// `.git` is copied too.
    pub keep_git_dir: bool,
    /// Submodules are not checked out.
    pub skip_submodules: bool,
}

impl GitSource {
    /// Parses `URL[?QUERY][#REF[:DIRECTORY]]` (Docker's manual, "Build context", "URL queries").
    /// `checksum` is that of `ADD --checksum`.
    ///
    /// # Errors
    /// An unknown parameter, one without a value, or two that contradict each other.
    pub fn parse(url: &str, checksum: Option<String>) -> Result<GitSource, GitUrlError> {
        let (url, fragment) = url.split_once('#').unwrap_or((url, ""));
        let (address, query) = url.split_once('?').unwrap_or((url, ""));
        let (reference, directory) = fragment.split_once(':').unwrap_or((fragment, ""));
        let given = |text: &str| (!text.is_empty()).then(|| text.to_owned());
        let mut source = GitSource {
            address: address.to_owned(),
            reference: given(reference),
            directory: given(directory),
            checksum,
            ..GitSource::default()
        };
        for (name, value) in form_urlencoded::parse(query.as_bytes()) {
            source.set(&name, &value).map_err(|why| GitUrlError {
                name: name.to_string(),
                why,
            })?;
        }
        Ok(source)
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), &'static str> {
        let flag = match value {
            "" | "1" | "true" => Ok(true),
            "0" | "false" => Ok(false),
            _ => Err("use true or false"),
        };
        let (field, prefix) = match name {
            "keep-git-dir" => return flag.map(|keep| self.keep_git_dir = keep),
            "submodules" => return flag.map(|wanted| self.skip_submodules = !wanted),
            "ref" => (&mut self.reference, ""),
            "branch" => (&mut self.reference, "refs/heads/"),
            "tag" => (&mut self.reference, "refs/tags/"),
            "subdir" => (&mut self.directory, ""),
            "checksum" | "commit" => (&mut self.checksum, ""),
            _ => {
                return Err(
                    "use ref, branch, tag, commit, checksum, subdir, keep-git-dir or submodules",
                );
            }
        };
        let full = format!("{prefix}{}", value.strip_prefix(prefix).unwrap_or(value));
        match field.replace(full.clone()) {
            _ if value.is_empty() => Err("it needs a value"),
            Some(other) if other != value && other != full => Err("another value is given too"),
            _ => Ok(()),
        }
    }
}

/// Whether Docker takes this for the address of a Git repository.
pub fn is_git_url(text: &str) -> bool {
    let address = text.split(['#', '?']).next().unwrap_or(text);
    let has_prefix = |prefixes: &[&str]| prefixes.iter().any(|start| address.starts_with(start));
    has_prefix(&["git://", "ssh://", "git@"])
        || has_prefix(&["http://", "https://"]) && address.ends_with(".git")
}

/// Removes `USER:PASSWORD@` from all URLs in a text, for messages, records and the image's history.
pub fn without_password(text: &str) -> String {
    let mut parts: Vec<&str> = text.split("://").collect();
    for rest in &mut parts[1..] {
        let authority = rest.split(['/', ' ', '\n']).next().unwrap_or(rest);
        *rest = &rest[authority.rfind('@').map_or(0, |at| at + 1)..];
    }
    parts.join("://")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(suffix: &str) -> Result<GitSource, GitUrlError> {
        GitSource::parse(&format!("https://example.com/r.git{suffix}"), None)
    }

    #[test]
    fn a_query_means_the_same_as_a_fragment() {
        for (query, fragment) in [
            ("?ref=v1", "#v1"),
            ("?tag=v1&subdir=a%2Fb", "#refs/tags/v1:a/b"),
            ("?branch=main#main", "#refs/heads/main"),
        ] {
            assert_eq!(parse(query).unwrap(), parse(fragment).unwrap());
        }
        let source = parse("?commit=abc&keep-git-dir&submodules=false").unwrap();
        assert_eq!(source.checksum.as_deref(), Some("abc"));
        assert!(source.keep_git_dir && source.skip_submodules);
    }

    #[test]
    fn a_query_that_is_in_doubt_is_refused() {
        for query in [
            "?rev=v1",
            "?ref=",
            "?tag=a&branch=a",
            "?ref=a#b",
            "?submodules=no",
        ] {
            assert!(parse(query).is_err(), "{query}");
        }
    }

    #[test]
    fn every_url_of_a_line_loses_its_password() {
        let line = "ADD http://a:b@one/x@1 https://token@two /to@";
        assert_eq!(
            without_password(line),
            "ADD http://one/x@1 https://two /to@"
        );
    }
}
