//! The session with one host during a pull or a push: its protocol, and its token.

use std::cell::Cell;
use std::time::Instant;

use reqwest::header::{AUTHORIZATION, HeaderValue, LOCATION, WWW_AUTHENTICATE};
use reqwest::{Response, Url};
use tokio::sync::Mutex;

use super::challenge::{self, Bearer, Challenge, Scope};
use super::endpoint::Endpoint;
use super::failure::{self, ErrorContext, Failure};
use super::redirect::follow;
use super::request::{Request, Target};
use super::retry::RetryClass;
use super::token::{basic_header, bearer_header};
use super::transport::{Body, Transport};
use crate::auth::Credentials;
use crate::error::{Error, Result};

/// How often a request is repeated with other credentials, whether it got them itself or a
/// concurrent request did.
const MAX_ROUNDS: u32 = 8;
/// How many tokens one request may get if earlier ones worked for other requests.
const MAX_RENEWALS: u32 = 3;

/// A session with one host.
pub(super) struct Session {
    pub(super) endpoint: Endpoint,
    pub(super) credentials: Credentials,
    pub(super) scope: Scope,
    /// The protocol that worked.
    scheme: Cell<Option<&'static str>>,
    /// Locked while a token is fetched, so that concurrent requests wait for it and share it.
    auth_state: Mutex<AuthState>,
}

/// How requests are authorized.
pub(super) struct AuthState {
    pub(super) kind: AuthScheme,
    /// Counts changes, so that a late `401` for an old token does not discard the new one.
    pub(super) generation: u64,
    /// A request has succeeded with it.
    pub(super) accepted: bool,
}

pub(super) enum AuthScheme {
    /// The server has not asked for credentials yet.
    Unknown,
    Basic,
    Token {
        bearer: Bearer,
        token: String,
        expires: Instant,
    },
}

/// The authorization of a request that was refused.
struct UsedAuth {
    generation: u64,
    /// How many tokens the request has fetched.
    renewals: u32,
}

impl Session {
    pub(super) fn new(endpoint: Endpoint, credentials: Credentials, scope: Scope) -> Session {
        Session {
            endpoint,
            credentials,
            scope,
            scheme: Cell::new(None),
            auth_state: Mutex::new(AuthState {
                kind: AuthScheme::Unknown,
                generation: 0,
                accepted: false,
            }),
        }
    }

    /// A session with the same host and credentials, but its own tokens.
    pub(super) fn with_scope(&self, scope: Scope) -> Session {
        Session {
            scheme: self.scheme.clone(),
            ..Session::new(self.endpoint.clone(), self.credentials.clone(), scope)
        }
    }

    /// Makes one attempt, with each protocol that is allowed until one works. The response has a
    /// status that the request expects.
    pub(super) async fn send(
        &self,
        transport: &Transport,
        request: &Request<'_>,
    ) -> Result<Response, Failure> {
        if let Some(scheme) = self.scheme.get() {
            return self.send_over(transport, scheme, request).await;
        }
        let mut schemes = self.endpoint.schemes.iter().copied().peekable();
        while let Some(scheme) = schemes.next() {
            match self.send_over(transport, scheme, request).await {
                Err(failure) if failure.not_connected && schemes.peek().is_some() => {}
                result => {
                    if !matches!(&result, Err(failure) if failure.not_connected) {
                        self.scheme.set(Some(scheme));
                    }
                    return result;
                }
            }
        }
        Err(Failure::fatal(Error::Configuration {
            object: self.endpoint.host.clone(),
            reason: "its protocol is not supported".to_owned(),
        }))
    }

    async fn send_over(
        &self,
        transport: &Transport,
        scheme: &str,
        request: &Request<'_>,
    ) -> Result<Response, Failure> {
        let path = match &request.target {
            Target::Path(path) => path,
            Target::Url(_) => "",
        };
        let base = format!(
            "{scheme}://{}{}{path}",
            self.endpoint.host, self.endpoint.prefix
        );
        let url = Url::parse(&base).map_err(|error| {
            Failure::fatal(Error::Configuration {
                object: format!("registry {}", self.endpoint.host),
                reason: format!("is not a host name: {error}"),
            })
        })?;
        let mut rounds = 0;
        let mut renewals = 0;
        loop {
            let (authorization, generation) =
                self.authorization(transport, &url, request.context).await?;
            let (response, same_server) = self
                .exchange(transport, &url, authorization, request)
                .await?;
            match response.status().as_u16() {
                status if request.expected.contains(&status) => {}
                401 if same_server && rounds < MAX_ROUNDS => {
                    rounds += 1;
                    let used = UsedAuth {
                        generation,
                        renewals,
                    };
                    renewals += self
                        .answer_challenge(transport, &url, response, used, request.context)
                        .await?;
                    if matches!(request.body, Body::File(_)) {
                        return Err(self.refused_upload(request.context));
                    }
                    continue;
                }
                401 if !same_server => {
                    let host = challenge::host_of(response.url());
                    let advice = format!(
                        "{} refers to this other server, which does not get your credentials",
                        self.endpoint.host
                    );
                    let context = request.context;
                    return Err(failure::from_response(
                        transport, response, &host, context, &advice,
                    )
                    .await);
                }
                _ => {
                    return Err(failure::from_response(
                        transport,
                        response,
                        &self.endpoint.host,
                        request.context,
                        &self.advice(),
                    )
                    .await);
                }
            }
            let mut auth_state = self.auth_state.lock().await;
            if auth_state.generation == generation {
                auth_state.accepted = true;
            }
            return Ok(response);
        }
    }

    /// The failure of an upload that needed a new token. It is not simply sent again, because the
    /// registry may have kept a part of it.
    fn refused_upload(&self, context: &ErrorContext) -> Failure {
        Failure {
            error: Box::new(Error::Unauthorized {
                object: context.object.clone(),
                registry: self.endpoint.host.clone(),
                detail: "401 Unauthorized during the upload".to_owned(),
                advice: self.advice(),
            }),
            class: Some(RetryClass::Broken),
            not_connected: false,
        }
    }

    /// Sends a request and follows redirects. Only the server of `own`, which the credentials are
    /// for, gets them.
    async fn exchange(
        &self,
        transport: &Transport,
        own: &Url,
        authorization: Option<HeaderValue>,
        request: &Request<'_>,
    ) -> Result<(Response, bool), Failure> {
        let mut url = match &request.target {
            Target::Path(_) => own.clone(),
            Target::Url(url) => url.clone(),
        };
        let mut same_server = url.origin() == own.origin();
        let mut headers = request.headers.clone();
        if let Some(authorization) = authorization.filter(|_| same_server) {
            headers.insert(AUTHORIZATION, authorization);
        }
        let mut followed = 0;
        loop {
            let host = challenge::host_of(&url);
            let response = transport
                .send(
                    request.method.clone(),
                    url.clone(),
                    headers.clone(),
                    &request.body,
                )
                .await
                .map_err(|error| failure::from_transport_error(error, &host, request.context))?;
            if !matches!(response.status().as_u16(), 301 | 302 | 303 | 307 | 308) {
                return Ok((response, same_server));
            }
            let location = response
                .headers()
                .get(LOCATION)
                .and_then(|value| value.to_str().ok());
            let next = follow(&url, location, followed).map_err(|detail| {
                Failure::fatal(Error::UnexpectedAnswer {
                    operation: request.context.operation.clone(),
                    registry: host,
                    detail: detail.to_string(),
                })
            })?;
            followed += 1;
            same_server &= next.same_server;
            if !same_server {
                headers.remove(AUTHORIZATION);
            }
            url = next.url;
        }
    }

    /// The `Authorization` header, if one is needed, and its generation.
    async fn authorization(
        &self,
        transport: &Transport,
        url: &Url,
        context: &ErrorContext,
    ) -> Result<(Option<HeaderValue>, u64), Failure> {
        let mut auth_state = self.auth_state.lock().await;
        let header = match (&self.credentials, &auth_state.kind) {
            (Credentials::RegistryToken(token), _) => Some(bearer_header(token)),
            (Credentials::Basic { username, password }, AuthScheme::Basic) => {
                Some(basic_header(username, password))
            }
            (_, AuthScheme::Token { token, expires, .. }) if Instant::now() < *expires => {
                Some(bearer_header(token))
            }
            (_, AuthScheme::Token { bearer, .. }) => {
                let bearer = bearer.clone();
                self.renew(&mut auth_state, transport, url, bearer, context)
                    .await?;
                match &auth_state.kind {
                    AuthScheme::Token { token, .. } => Some(bearer_header(token)),
                    _ => None,
                }
            }
            _ => None,
        };
        let header = header.transpose().map_err(|_| {
            Failure::fatal(Error::Configuration {
                object: format!("credentials for {}", self.endpoint.host),
                reason: "can't be sent: they contain a control character".to_owned(),
            })
        })?;
        Ok((header, auth_state.generation))
    }

    /// Handles a `401`: gets the credentials that the server asks for, or fails. Returns how many
    /// tokens it fetched.
    async fn answer_challenge(
        &self,
        transport: &Transport,
        url: &Url,
        response: Response,
        used: UsedAuth,
        context: &ErrorContext,
    ) -> Result<u32, Failure> {
        let mut auth_state = self.auth_state.lock().await;
        if auth_state.generation != used.generation {
            return Ok(0);
        }
        let enough = if auth_state.accepted { MAX_RENEWALS } else { 1 };
        let headers = response.headers().get_all(WWW_AUTHENTICATE).iter();
        let challenge = challenge::choose(headers.filter_map(|value| value.to_str().ok()));
        match (challenge, &auth_state.kind, &self.credentials) {
            (_, _, Credentials::RegistryToken(_)) | (_, AuthScheme::Basic, _) | (None, _, _) => {}
            (Some(Challenge::Basic), AuthScheme::Unknown, Credentials::Basic { .. }) => {
                *auth_state = AuthState {
                    kind: AuthScheme::Basic,
                    generation: used.generation + 1,
                    accepted: false,
                };
                return Ok(0);
            }
            (Some(Challenge::Basic), _, _) => {}
            // The server refuses a new token, so it would refuse another one too.
            (Some(Challenge::Bearer(requested)), AuthScheme::Token { bearer, .. }, _)
                if used.renewals >= enough && requested == *bearer => {}
            (Some(Challenge::Bearer(requested)), _, _) => {
                self.renew(&mut auth_state, transport, url, requested, context)
                    .await?;
                return Ok(1);
            }
        }
        drop(auth_state);
        Err(failure::from_response(
            transport,
            response,
            &self.endpoint.host,
            context,
            &self.advice(),
        )
        .await)
    }

    /// Advice for a user without access.
    pub(super) fn advice(&self) -> String {
        let host = &self.endpoint.host;
        let pushes = matches!(self.scope, Scope::Push(_));
        match self.credentials {
            Credentials::Anonymous if pushes => format!("log in with `minictl login {host}`"),
            _ if pushes => format!(
                "check the name, and that your account may push to it, or log in with another one: `minictl login {host}`"
            ),
            Credentials::Anonymous => format!(
                "check the name; if the image is private, log in with `minictl login {host}`"
            ),
            _ => format!(
                "check that your account has access to the image, or log in with another one: `minictl login {host}`"
            ),
        }
    }

    pub(super) fn advice_for_untrusted_realm(&self, realm: &str) -> String {
        match self.credentials {
            Credentials::Anonymous => self.advice(),
            _ => format!(
                "its token server {realm} is not in the domain of {}, so your credentials were not sent",
                self.endpoint.host
            ),
        }
    }
}
