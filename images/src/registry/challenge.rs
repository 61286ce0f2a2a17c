//! Parses authentication challenges (RFC 9110, 11.6.1; distribution's token specification), and
//! decides who may get credentials. Pure.

use reqwest::Url;

use super::endpoint::authority;

/// A challenge of a `401` response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Challenge {
    /// User name and password with each request.
    Basic,
    /// A token from a token server.
    Bearer(Bearer),
}

/// Where to get a token, and for what.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Bearer {
    pub(super) realm: String,
    pub(super) service: Option<String>,
    pub(super) scope: Option<String>,
}

/// What the tokens of a session are for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Scope {
    /// Whatever the registry asks for.
    Any,
    /// Pulling from this repository.
    Pull(String),
    /// Pushing: these scopes, such as `repository:web:pull,push`.
    Push(Vec<String>),
}

impl Scope {
    /// The scopes to request after a challenge. A push starts with requests that only read, so it
    /// asks for more than they need.
    pub(super) fn to_request(&self, bearer: &Bearer) -> Vec<String> {
        let mut scopes: Vec<String> = bearer
            .scope
            .iter()
            .flat_map(|all| all.split_whitespace())
            .map(str::to_owned)
            .collect();
        let resource = |scope: &str| scope.rsplit_once(':').map(|(name, _)| name.to_owned());
        match self {
            Scope::Pull(repository) if scopes.is_empty() => {
                vec![format!("repository:{repository}:pull")]
            }
            Scope::Any | Scope::Pull(_) => scopes,
            Scope::Push(own) => {
                scopes.retain(|scope| own.iter().all(|own| resource(own) != resource(scope)));
                [own.clone(), scopes].concat()
            }
        }
    }
}

/// Selects a challenge from the headers; tokens are preferred to passwords.
pub(super) fn choose<'h>(headers: impl Iterator<Item = &'h str>) -> Option<Challenge> {
    let mut found = None;
    for header in headers {
        for challenge in parse(header) {
            if found.is_none() || matches!(challenge, Challenge::Bearer(_)) {
                found = Some(challenge);
            }
        }
    }
    found
}

/// Parses all supported challenges of one header.
fn parse(header: &str) -> Vec<Challenge> {
    let mut challenges = Vec::new();
    let mut current: Option<(String, Vec<(String, String)>)> = None;
    let mut rest = header.trim_start();
    while !rest.is_empty() {
        let end = rest.find(|c: char| !is_token(c)).unwrap_or(rest.len());
        if end == 0 {
            // A separator, or something that no grammar allows.
            rest = rest.trim_start_matches(|c: char| c == ',' || c.is_whitespace());
            if rest.chars().next().is_some_and(|c| !is_token(c)) {
                break;
            }
            continue;
        }
        let (word, after) = rest.split_at(end);
        let after = after.trim_start();
        match after.strip_prefix('=') {
            Some(after) => {
                let Some((value, after)) = parse_value(after.trim_start()) else {
                    break;
                };
                if let Some((_, parameters)) = &mut current {
                    parameters.push((word.to_ascii_lowercase(), value));
                }
                rest = after.trim_start();
            }
            None => {
                challenges.extend(current.take().and_then(finish));
                current = Some((word.to_ascii_lowercase(), Vec::new()));
                rest = after;
            }
        }
    }
    challenges.extend(current.and_then(finish));
    challenges
}

fn finish((scheme, parameters): (String, Vec<(String, String)>)) -> Option<Challenge> {
    let get = |name: &str| {
        let found = parameters.iter().find(|(key, _)| key == name);
        found
            .map(|(_, value)| value.clone())
            .filter(|value| !value.is_empty())
    };
    match scheme.as_str() {
        "basic" => Some(Challenge::Basic),
        "bearer" => Some(Challenge::Bearer(Bearer {
            realm: get("realm")?,
            service: get("service"),
            scope: get("scope"),
        })),
        _ => None,
    }
}

/// A value with or without quotes, and what comes after it.
fn parse_value(text: &str) -> Option<(String, &str)> {
    let Some(quoted) = text.strip_prefix('"') else {
        let end = text
            .find(|c: char| c == ',' || c.is_whitespace())
            .unwrap_or(text.len());
        return Some((text[..end].to_owned(), &text[end..]));
    };
    let mut value = String::new();
    let mut characters = quoted.char_indices();
    while let Some((position, character)) = characters.next() {
        match character {
            '"' => return Some((value, &quoted[position + 1..])),
            '\\' => value.push(characters.next()?.1),
            other => value.push(other),
        }
    }
    None
}

fn is_token(c: char) -> bool {
    c.is_ascii_alphanumeric() || "!#$%&'*+-.^_`|~".contains(c)
}

/// Whether the token server `realm` may get the user's credentials for `registry`.
///
/// Docker sends them to any host that a registry names. Here it must be the same host (on any port)
/// or one in the same domain, such as `auth.docker.io` for `registry-1.docker.io`, and the
/// connection must not be weaker than that to the registry.
pub(super) fn may_see_credentials(registry: &Url, realm: &Url) -> bool {
    if registry.scheme() == "https" && realm.scheme() != "https" {
        return false;
    }
    let (Some(registry), Some(realm)) = (registry.host_str(), realm.host_str()) else {
        return false;
    };
    registry.eq_ignore_ascii_case(realm)
        || domain(registry).is_some_and(|own| domain(realm) == Some(own))
}

/// The registered domain of a host name: the last two labels, or three for suffixes like `co.uk`.
/// Shorter names and addresses have none.
fn domain(host: &str) -> Option<&str> {
    if host.starts_with('[')
        || host
            .bytes()
            .all(|byte| byte.is_ascii_digit() || byte == b'.')
    {
        return None;
    }
    let host = host.trim_end_matches('.');
    let mut labels = host.rsplit('.');
    let top = labels.next()?;
    let second = labels.next()?;
    let mut length = top.len() + 1 + second.len();
    if top.len() == 2 && second.len() <= 3 {
        length += 1 + labels.next()?.len();
    }
    // Anyone can get a name below these suffixes.
    let domain = &host[host.len() - length..];
    (!PUBLIC_SUFFIXES.contains(&domain)).then_some(domain)
}

/// Suffixes below which names belong to different owners.
const PUBLIC_SUFFIXES: [&str; 14] = [
    "amazonaws.com",
    "appspot.com",
    "azurecr.io",
    "azurewebsites.net",
    "cloudapp.net",
    "cloudfront.net",
    "fly.dev",
    "github.io",
    "gitlab.io",
    "herokuapp.com",
    "netlify.app",
    "pages.dev",
    "vercel.app",
    "workers.dev",
];

/// Host and port of a URL, for messages.
pub(super) fn host_of(url: &Url) -> String {
    authority(url)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bearer(realm: &str, service: Option<&str>, scope: Option<&str>) -> Option<Challenge> {
        Some(Challenge::Bearer(Bearer {
            realm: realm.to_owned(),
            service: service.map(str::to_owned),
            scope: scope.map(str::to_owned),
        }))
    }

    #[test]
    fn reads_challenges() {
        for (header, expected) in [
            (
                r#"Bearer realm="https://a/t",service="s",scope="repository:x:pull,push""#,
                bearer("https://a/t", Some("s"), Some("repository:x:pull,push")),
            ),
            (
                r#"bearer  realm = "https://a/t" , service=s"#,
                bearer("https://a/t", Some("s"), None),
            ),
            (r#"Basic realm="x""#, Some(Challenge::Basic)),
            ("Basic", Some(Challenge::Basic)),
            (
                r#"Basic realm="x", Bearer realm="https://a/t""#,
                bearer("https://a/t", None, None),
            ),
            (r#"Negotiate, Basic realm="x""#, Some(Challenge::Basic)),
            (
                r#"Bearer realm="a\"b",error="invalid_token""#,
                bearer("a\"b", None, None),
            ),
            (r#"Bearer service="s""#, None),
            (r#"Bearer realm="unclosed"#, None),
            ("Digest realm=\"x\", nonce=\"y\"", None),
            ("", None),
            ("=,=\"", None),
            ("é", None),
        ] {
            assert_eq!(choose([header].into_iter()), expected, "{header}");
        }
        assert_eq!(
            choose(["Basic", "Bearer realm=\"r\""].into_iter()),
            bearer("r", None, None)
        );
    }

    #[test]
    fn only_servers_of_the_same_domain_get_credentials() {
        for (registry, realm, expected) in [
            (
                "https://registry-1.docker.io",
                "https://auth.docker.io/token",
                true,
            ),
            ("https://ghcr.io", "https://ghcr.io/token", true),
            (
                "https://registry.gitlab.com",
                "https://gitlab.com/jwt/auth",
                true,
            ),
            ("http://localhost:5000", "http://localhost:5001/token", true),
            ("http://127.0.0.1:5000", "http://127.0.0.1:5001/token", true),
            (
                "http://127.0.0.1:5000",
                "http://127.0.0.2:5001/token",
                false,
            ),
            ("https://10.0.0.1", "https://20.0.0.1/token", false),
            ("https://r.a.com", "http://r.a.com/token", false),
            ("https://r.a.com", "https://r.b.com/token", false),
            ("https://r.a.com", "https://a.com.evil.net/token", false),
            ("https://a.co.uk", "https://b.co.uk/token", false),
            ("https://r.a.co.uk", "https://auth.a.co.uk/token", true),
            (
                "https://one.azurecr.io",
                "https://two.azurecr.io/token",
                false,
            ),
            (
                "https://one.azurecr.io",
                "https://one.azurecr.io/oauth2/token",
                true,
            ),
            ("https://registry", "https://auth/token", false),
        ] {
            let url = |text: &str| Url::parse(text).unwrap();
            assert_eq!(
                may_see_credentials(&url(registry), &url(realm)),
                expected,
                "{registry} {realm}"
            );
        }
    }
}
