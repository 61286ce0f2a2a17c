//! Tries a challenge before the authority does, which allows only five failures an hour.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use model::http::PLAIN_PORT;

use crate::error::{Error, Result};

const TIMEOUT: Duration = Duration::from_secs(5);

/// Checks every address of a name, because the authority may choose any. If the order `is_urgent`,
/// one that answers is enough.
pub(crate) async fn leads_to_us(name: &str, thumbprint: &str, is_urgent: bool) -> Result<()> {
    let addresses = tokio::net::lookup_host((name, PLAIN_PORT))
        .await
        .map_err(|error| {
            Error::Temporary(format!(
                "{name} needs an A record with the address of a node ({error})"
            ))
        })?;
    let addresses = addresses.collect::<BTreeSet<_>>();
    let answers = join_all(
        addresses
            .iter()
            .map(|address| ask(name, *address, thumbprint)),
    )
    .await;
    if is_urgent && answers.iter().any(|answer| matches!(answer, Ok(true))) {
        return Ok(());
    }
    for (address, answer) in addresses.iter().zip(answers) {
        let record = if address.is_ipv4() { "A" } else { "AAAA" };
        let ip = address.ip();
        let what = match answer {
            Ok(true) => continue,
            Ok(false) => format!("leads to another server ({ip}); correct it"),
            Err(error) => format!(
                "no node answers ({ip}: {}); correct it, or open port 80",
                sys::error::root(&error)
            ),
        };
        return Err(Error::Temporary(format!(
            "{name} has an {record} record that {what}"
        )));
    }
    Ok(())
}

/// Checks whether `address` answers a challenge for `name` as we would. Like an authority, it
/// follows redirects and accepts any certificate.
async fn ask(name: &str, address: SocketAddr, thumbprint: &str) -> reqwest::Result<bool> {
    let client = trust::TrustStore::Anything
        .http_client()
        .no_proxy()
        .timeout(TIMEOUT)
        .resolve(name, SocketAddr::new(address.ip(), 0))
        .build()?;
    let token = identity::new_id();
    let mut response = client
        .get(format!("http://{name}/.well-known/acme-challenge/{token}"))
        .send()
        .await?;
    let expected = format!("{token}.{thumbprint}");
    let mut body = Vec::new();
    while body.len() <= expected.len()
        && let Some(chunk) = response.chunk().await?
    {
        body.extend(chunk);
    }
    Ok(body == expected.as_bytes())
}
