//! Credentials for registries. Clients send them with each request, and the server stores none.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use engine::{CredentialSource, Credentials};
use http::{HeaderMap, Method, StatusCode};
use serde_json::{Map, Value, json};

use crate::error::{ApiError, Result};
use crate::http::{Call, Response, Route, response};

type Fields = Map<String, Value>;

pub(crate) fn routes() -> Vec<Route> {
    vec![Route::new(Method::POST, "/auth", check)]
}

async fn check(mut call: Call) -> Result<Response> {
    let fields: Fields = call.json().await?;
    call.blocking(move |engine, _| {
        let server = field(&fields, "serveraddress").unwrap_or_default();
        let registry = engine::registry_of(&server).map_err(ApiError::invalid)?;
        let credentials = from_fields(&fields);
        if credentials == Credentials::Anonymous {
            let message = "a user name and a password are required";
            return Err(ApiError::new(StatusCode::UNAUTHORIZED, message));
        }
        let options = engine.images().pull_options(None)?;
        Ok(images::check_credentials(
            &registry,
            &credentials,
            &options,
        )?)
    })
    .await?;
    let status = json!({ "Status": "Login Succeeded", "IdentityToken": "" });
    Ok(response::json(&status))
}

/// The credentials in `X-Registry-Auth`. As in Docker, a header that can't be read counts as none.
pub(crate) fn credentials(headers: &HeaderMap) -> Credentials {
    from_fields(&header(headers, "x-registry-auth"))
}

/// Returns the credentials in `X-Registry-Auth` in the form that an engine takes.
pub(crate) fn source(headers: &HeaderMap) -> CredentialSource {
    CredentialSource::Given(credentials(headers))
}

/// The credentials in `X-Registry-Config`, which a build gets for all registries that the client
/// knows.
pub(crate) fn by_registry(headers: &HeaderMap) -> CredentialSource {
    let mut all = BTreeMap::new();
    for (server, fields) in header(headers, "x-registry-config") {
        if let (Ok(registry), Value::Object(fields)) = (engine::registry_of(&server), fields) {
            all.insert(registry, from_fields(&fields));
        }
    }
    CredentialSource::ByRegistry(all)
}

/// Reads a JSON object, which may be encoded with Base64.
fn header(headers: &HeaderMap, name: &str) -> Fields {
    let value = headers.get(name).and_then(|value| value.to_str().ok());
    let value = value.unwrap_or_default();
    let json = decode(value).unwrap_or_else(|| value.to_owned());
    serde_json::from_str(&json).unwrap_or_default()
}

/// Decodes Base64 of either alphabet, with or without padding.
fn decode(text: &str) -> Option<String> {
    let text = text
        .trim_end_matches('=')
        .replace('+', "-")
        .replace('/', "_");
    String::from_utf8(URL_SAFE_NO_PAD.decode(text).ok()?).ok()
}

fn from_fields(fields: &Fields) -> Credentials {
    let field = |name| field(fields, name);
    let combined = || {
        let text = decode(&field("auth")?)?;
        let (username, password) = text.split_once(':')?;
        Some((username.to_owned(), password.to_owned()))
    };
    let basic = field("username").zip(field("password")).or_else(combined);
    (field("registrytoken").map(Credentials::RegistryToken))
        .or(field("identitytoken").map(Credentials::IdentityToken))
        .or(basic.map(|(username, password)| Credentials::Basic { username, password }))
        .unwrap_or(Credentials::Anonymous)
}

/// A field that is not empty. Docker ignores the case of names, and docker-py relies on that.
fn field(fields: &Fields, name: &str) -> Option<String> {
    let (_, value) = fields
        .iter()
        .find(|(key, _)| key.eq_ignore_ascii_case(name))?;
    value
        .as_str()
        .filter(|text| !text.is_empty())
        .map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use base64::engine::general_purpose::{STANDARD, URL_SAFE};

    use super::*;

    fn read(value: &str) -> Credentials {
        let mut headers = HeaderMap::new();
        headers.insert("x-registry-auth", value.parse().unwrap());
        credentials(&headers)
    }

    #[test]
    fn every_spelling_of_credentials_is_read() {
        let plain = r#"{"Username":"ada","password":"???>>>a"}"#;
        assert_ne!(STANDARD.encode(plain), URL_SAFE.encode(plain));
        let combined = json!({ "auth": STANDARD.encode("ada:???>>>a") }).to_string();
        for header in [
            URL_SAFE.encode(plain),
            URL_SAFE_NO_PAD.encode(&combined),
            STANDARD.encode(plain),
            plain.to_owned(),
        ] {
            let username = "ada".to_owned();
            let password = "???>>>a".to_owned();
            assert_eq!(
                read(&header),
                Credentials::Basic { username, password },
                "{header}"
            );
        }
        let token = Credentials::IdentityToken("t".to_owned());
        assert_eq!(read(r#"{"username":"<token>","identitytoken":"t"}"#), token);
        for header in ["", "e30=", "bnVsbA==", "no base64!", r#"{"username":7}"#] {
            assert_eq!(read(header), Credentials::Anonymous, "{header}");
        }
    }
}
