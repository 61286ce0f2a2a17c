//! Gets tokens from a registry's token server (distribution's token and OAuth 2 specifications).

use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use reqwest::header::{
    AUTHORIZATION, CONTENT_TYPE, HeaderMap, HeaderValue, InvalidHeaderValue, LOCATION,
};
use reqwest::{Method, Response, Url};
use serde::Deserialize;

use super::challenge::{self, Bearer};
use super::failure::{self, ErrorContext, Failure};
use super::redirect::follow;
use super::session::{AuthScheme, AuthState, Session};
use super::transport::{Body, Transport};
use crate::auth::Credentials;
use crate::error::{Error, Result};

/// How long a token is valid if its server does not say, in seconds.
const TOKEN_LIFE: u64 = 60;
/// Largest response of a token server, in bytes.
const TOKEN_LIMIT: u64 = 1 << 20;

#[derive(Deserialize)]
struct TokenResponse {
    #[serde(default)]
    token: Option<String>,
    #[serde(default)]
    access_token: Option<String>,
    #[serde(default)]
    expires_in: Option<u64>,
}

impl Session {
    /// Gets a token from the server that the registry names.
    pub(super) async fn renew(
        &self,
        auth_state: &mut AuthState,
        transport: &Transport,
        registry: &Url,
        bearer: Bearer,
        context: &ErrorContext,
    ) -> Result<(), Failure> {
        let unexpected = |registry: String, detail: String| {
            Failure::fatal(Error::UnexpectedAnswer {
                operation: format!("get a token to {}", context.operation),
                registry,
                detail,
            })
        };
        let realm = Url::parse(&bearer.realm)
            .ok()
            .filter(|realm| {
                matches!(realm.scheme(), "https" | "http") && realm.host_str().is_some()
            })
            .ok_or_else(|| {
                unexpected(
                    self.endpoint.host.clone(),
                    format!("its token server {:?} is not a valid address", bearer.realm),
                )
            })?;
        let host = challenge::host_of(&realm);
        if super::endpoint::leads_inside(&self.endpoint.host, &realm) {
            let why = format!("its token server {host} is an address of this machine or its link");
            return Err(unexpected(self.endpoint.host.clone(), why));
        }
        let trusted = challenge::may_see_credentials(registry, &realm);
        let response = self
            .request_token(transport, realm, &bearer, trusted, context)
            .await?;
        if response.status().as_u16() != 200 {
            let advice = if trusted {
                self.advice()
            } else {
                self.advice_for_untrusted_realm(&host)
            };
            return Err(failure::from_response(transport, response, &host, context, &advice).await);
        }
        let body = transport
            .read(response, TOKEN_LIMIT)
            .await
            .map_err(|error| failure::from_transport_error(error, &host, context))?;
        let answer: TokenResponse = serde_json::from_slice(&body).map_err(|_| {
            unexpected(
                host.clone(),
                "the token server's response is not valid".to_owned(),
            )
        })?;
        let token = [answer.token, answer.access_token]
            .into_iter()
            .flatten()
            .find(|token| !token.is_empty())
            .ok_or_else(|| {
                unexpected(
                    host,
                    "the token server's response contains no token".to_owned(),
                )
            })?;
        let life = answer
            .expires_in
            .unwrap_or(TOKEN_LIFE)
            .clamp(TOKEN_LIFE, 86400);
        // A little early, so that it does not expire during a request.
        let expires = Instant::now() + Duration::from_secs(life - life / 10);
        *auth_state = AuthState {
            kind: AuthScheme::Token {
                bearer,
                token,
                expires,
            },
            generation: auth_state.generation + 1,
            accepted: false,
        };
        Ok(())
    }

    async fn request_token(
        &self,
        transport: &Transport,
        mut realm: Url,
        bearer: &Bearer,
        trusted: bool,
        context: &ErrorContext,
    ) -> Result<Response, Failure> {
        let scopes = self.scope.to_request(bearer);
        let mut parameters: Vec<(&str, &str)> = Vec::new();
        parameters.extend(
            bearer
                .service
                .as_deref()
                .map(|service| ("service", service)),
        );
        // A query repeats the parameter for each scope; a form has all in one.
        let joined = scopes.join(" ");
        let in_form = (!joined.is_empty()).then_some(("scope", joined.as_str()));
        let in_query = scopes.iter().map(|scope| ("scope", scope.as_str()));
        let mut headers = HeaderMap::new();
        let mut body = Body::Empty;
        let mut method = Method::GET;
        match &self.credentials {
            Credentials::IdentityToken(token) if trusted => {
                let more = [
                    ("grant_type", "refresh_token"),
                    ("refresh_token", token),
                    ("client_id", "mini"),
                ];
                let mut form = realm.clone();
                form.query_pairs_mut()
                    .clear()
                    .extend_pairs(parameters.into_iter().chain(in_form).chain(more));
                body = Body::Bytes(form.query().unwrap_or_default().to_owned().into());
                headers.insert(
                    CONTENT_TYPE,
                    HeaderValue::from_static("application/x-www-form-urlencoded"),
                );
                method = Method::POST;
            }
            Credentials::Basic { username, password } if trusted => {
                realm
                    .query_pairs_mut()
                    .extend_pairs(parameters.into_iter().chain(in_query))
                    .append_pair("account", username);
                headers.extend(
                    basic_header(username, password)
                        .ok()
                        .map(|value| (AUTHORIZATION, value)),
                );
            }
            _ => {
                realm
                    .query_pairs_mut()
                    .extend_pairs(parameters.into_iter().chain(in_query));
            }
        }
        let mut followed = 0;
        loop {
            let host = challenge::host_of(&realm);
            let response = transport
                .send(method.clone(), realm.clone(), headers.clone(), &body)
                .await
                .map_err(|error| failure::from_transport_error(error, &host, context))?;
            // The body contains a secret, so it does not follow redirects.
            if !response.status().is_redirection() || method == Method::POST {
                return Ok(response);
            }
            let location = response
                .headers()
                .get(LOCATION)
                .and_then(|value| value.to_str().ok());
            let next = follow(&realm, location, followed).map_err(|detail| {
                Failure::fatal(Error::UnexpectedAnswer {
                    operation: format!("get a token to {}", context.operation),
                    registry: host,
                    detail: detail.to_string(),
                })
            })?;
            if !next.same_server {
                headers.remove(AUTHORIZATION);
            }
            followed += 1;
            realm = next.url;
        }
    }
}

pub(super) fn bearer_header(token: &str) -> Result<HeaderValue, InvalidHeaderValue> {
    secret(format!("Bearer {token}"))
}

pub(super) fn basic_header(
    username: &str,
    password: &str,
) -> Result<HeaderValue, InvalidHeaderValue> {
    secret(format!(
        "Basic {}",
        STANDARD.encode(format!("{username}:{password}"))
    ))
}

fn secret(text: String) -> Result<HeaderValue, InvalidHeaderValue> {
    let mut value = HeaderValue::try_from(text)?;
    value.set_sensitive(true);
    Ok(value)
}
