//! Searches a registry for repositories: with Docker Hub's search API, or else in the registry's
//! catalog.

use reqwest::header::LINK;
use reqwest::{Method, Url};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::challenge::Scope;
use super::failure::{self, ErrorContext, Failure};
use super::request::{Request, Target, header};
use super::session::Session;
use super::transport::Transport;
use super::{block_on, endpoint};
use crate::config_file;
use crate::error::{Error, Result};
use crate::options::PullOptions;
use crate::reference::{DEFAULT_REGISTRY, Reference, split_registry};

/// The host of Docker Hub's search.
const HUB_INDEX: &str = "index.docker.io";
/// Largest response, in bytes.
const PAGE_LIMIT: u64 = 4 << 20;
/// How many pages of a catalog are read at most.
const MAX_PAGES: usize = 1000;

/// A repository that a search has found.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Repository {
    /// Its name, as `pull` accepts it.
    pub name: String,
    /// What its owner says about it. Catalogs have no descriptions.
    pub description: Option<String>,
    /// How many users have marked it with a star.
    #[serde(rename = "star_count")]
    pub stars: u64,
    /// Whether it is one of Docker Hub's official images.
    pub is_official: bool,
}

#[derive(Deserialize)]
struct SearchResults {
    results: Option<Vec<Repository>>,
}

#[derive(Deserialize)]
struct Catalog {
    repositories: Option<Vec<String>>,
}

/// Finds at most `limit` repositories. `term` is `WORD` for Docker Hub, or `HOST[:PORT]/WORD`.
///
/// Blocks until there is an answer, so don't call it from async code.
///
/// # Errors
/// The registry can't be reached, refuses the request, or has neither a search nor a catalog.
pub fn search(term: &str, limit: usize, options: &PullOptions) -> Result<Vec<Repository>> {
    let (registry, word) = split_registry(term);
    let is_hub = registry == DEFAULT_REGISTRY;
    let credentials = config_file::find(registry, &options.credentials)?;
    let endpoint = endpoint::of_registry(if is_hub { HUB_INDEX } else { registry }, options);
    let search = Search {
        transport: Transport::new(options),
        session: Session::new(endpoint, credentials, Scope::Any),
        attempts: options.attempts,
        context: ErrorContext {
            operation: format!("search for {word:?}"),
            object: "list of repositories".to_owned(),
            noun: "service",
            preposition: "at",
        },
    };
    let mut found = block_on(async {
        match search.ask_index(word, limit).await {
            Err(error) if !is_hub && !matches!(error, Error::Unreachable { .. }) => {
                search.read_catalog(word, limit).await
            }
            found => found,
        }
    })??;
    found.truncate(limit);
    if !is_hub {
        for repository in &mut found {
            repository.name.insert_str(0, &format!("{registry}/"));
        }
    }
    Ok(found)
}

/// The tags that a repository has at its registry.
///
/// Blocks until there is an answer, so don't call it from async code.
///
/// # Errors
/// The registry can't be reached, refuses the request, or has no such repository.
pub fn remote_tags(repository: &Reference, options: &PullOptions) -> Result<Vec<String>> {
    #[derive(Deserialize)]
    struct Page {
        tags: Option<Vec<String>>,
    }
    let registry = repository.registry();
    let path = repository.repository();
    let object = format!("repository {}", repository.familiar_name());
    let search = Search {
        transport: Transport::new(options),
        session: Session::new(
            endpoint::of_registry(registry, options),
            config_file::find(registry, &options.credentials)?,
            Scope::Pull(path.to_owned()),
        ),
        attempts: options.attempts,
        context: ErrorContext {
            operation: format!("list the tags of {object}"),
            object: object.clone(),
            noun: "repository",
            preposition: "at",
        },
    };
    block_on(async {
        let (mut tags, mut target) = (Vec::new(), Target::Path(format!("/v2/{path}/tags/list")));
        for _ in 0..MAX_PAGES {
            let (page, next) = search.page::<Page>(target).await?;
            tags.extend(page.tags.into_iter().flatten());
            match next {
                Some(next) => target = next.into(),
                None => return Ok(tags),
            }
        }
        Err(Error::Invalid {
            object,
            reason: "it has too many tags; name one".to_owned(),
        })
    })?
}

struct Search {
    transport: Transport,
    session: Session,
    attempts: u32,
    context: ErrorContext,
}

impl Search {
    async fn ask_index(&self, word: &str, limit: usize) -> Result<Vec<Repository>> {
        let path = format!("/v1/search?q={}&n={limit}", percent_encoded(word));
        let (page, _) = self.page::<SearchResults>(path.into()).await?;
        Ok(page.results.unwrap_or_default())
    }

    async fn read_catalog(&self, word: &str, limit: usize) -> Result<Vec<Repository>> {
        let word = word.to_lowercase();
        let mut found = Vec::new();
        let mut target = Target::Path("/v2/_catalog".to_owned());
        for _ in 0..MAX_PAGES {
            let (page, next) = self.page::<Catalog>(target).await?;
            let names = page.repositories.into_iter().flatten();
            found.extend(
                names
                    .filter(|name| name.contains(&word))
                    .map(|name| Repository {
                        name,
                        ..Repository::default()
                    }),
            );
            match next {
                Some(next) if found.len() < limit => target = next.into(),
                _ => break,
            }
        }
        Ok(found)
    }

    /// Gets one page, and the address of the next.
    async fn page<T: DeserializeOwned>(&self, target: Target) -> Result<(T, Option<Url>)> {
        let host = &self.session.endpoint.host;
        let request = Request::new(Method::GET, target, &self.context);
        failure::retrying(self.attempts, &|_, _, _| {}, async || {
            let response = self.session.send(&self.transport, &request).await?;
            let next = header(&response, LINK).and_then(next_page);
            let next = next.and_then(|next| response.url().join(next).ok());
            let bytes = self.transport.read(response, PAGE_LIMIT).await;
            let bytes =
                bytes.map_err(|error| failure::from_transport_error(error, host, &self.context))?;
            let page = serde_json::from_slice(&bytes).map_err(|_| {
                Failure::fatal(Error::UnexpectedAnswer {
                    operation: self.context.operation.clone(),
                    registry: host.clone(),
                    detail: "it is not a list of repositories".to_owned(),
                })
            })?;
            Ok((page, next))
        })
        .await
    }
}

/// The address in `<ADDRESS>; rel="next"` (RFC 8288).
fn next_page(links: &str) -> Option<&str> {
    links.split('<').find_map(|link| {
        let (address, parameters) = link.split_once('>')?;
        parameters.contains("next").then_some(address)
    })
}

/// A word as the value of a query parameter.
fn percent_encoded(word: &str) -> String {
    let encode = |byte: u8| {
        if byte.is_ascii_alphanumeric() {
            char::from(byte).to_string()
        } else {
            format!("%{byte:02X}")
        }
    };
    word.bytes().map(encode).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::CredentialSource;
    use crate::registry::tests::{FakeRegistry, respond};

    fn find(registry: &FakeRegistry, word: &str, limit: usize) -> Result<Vec<Repository>> {
        let options = PullOptions {
            credentials: CredentialSource::Anonymous,
            ..PullOptions::default()
        };
        search(&format!("{}/{word}", registry.address), limit, &options)
    }

    #[test]
    fn the_search_api_is_asked_first() {
        let registry = FakeRegistry::start(|request| match request.path.as_str() {
            "/v1/search?q=a%26b&n=5" => respond(
                200,
                r#"{"results":[{"name":"ab","description":null,"star_count":7,"is_official":true}]}"#,
            ),
            _ => respond(404, ""),
        });
        let expected = Repository {
            name: format!("{}/ab", registry.address),
            description: None,
            stars: 7,
            is_official: true,
        };
        assert_eq!(find(&registry, "a&b", 5).unwrap(), [expected]);
        let error = find(&registry, "other", 5).unwrap_err().to_string();
        assert!(error.contains("list of repositories not found"), "{error}");
    }

    #[test]
    fn a_catalog_is_read_page_by_page_until_enough_is_found() {
        let registry = FakeRegistry::start(|request| match request.path.as_str() {
            "/v2/_catalog" => respond(200, r#"{"repositories":["db","team/web"]}"#)
                .header("Link", r#"</v2/_catalog?last=x>; rel="next""#),
            "/v2/_catalog?last=x" => respond(200, r#"{"repositories":["web","zoo"]}"#),
            _ => respond(404, ""),
        });
        assert_eq!(find(&registry, "web", 1).unwrap().len(), 1);
        assert!(registry.requests_for("last=").is_empty());
        let names: Vec<String> = find(&registry, "Web", 25)
            .unwrap()
            .into_iter()
            .map(|found| found.name)
            .collect();
        assert_eq!(
            names,
            ["team/web", "web"].map(|name| format!("{}/{name}", registry.address))
        );
    }
}
