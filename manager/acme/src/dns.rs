//! The TXT records of DNS-01 challenges, set by dynamic updates (RFC 2136) or by a hook.

use std::io;
use std::iter;
use std::net::{IpAddr, SocketAddr};
use std::process::Stdio;
use std::time::Duration;

use hickory_proto::op::{Message, Query, ResponseCode, update_message};
use hickory_proto::rr::rdata::TXT;
use hickory_proto::rr::{Name, RData, Record, RecordSet, RecordType, TSigner};
use model::AcmeSettings;
use model::site::DnsRecord;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::time::timeout;

use crate::error::{Error, Result};
use crate::settings;
use crate::store::now;

const QUERY_TIMEOUT: Duration = Duration::from_secs(10);
const HOOK_TIMEOUT: Duration = Duration::from_secs(300);
const TTL_SECONDS: u32 = 30;
const MAX_ALIASES: usize = 8;

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Action {
    Present,
    Cleanup,
}

pub(crate) enum Provider<'a> {
    Server(&'a str, TSigner),
    Hook(&'a str),
}

impl<'a> Provider<'a> {
    pub(crate) fn of(settings: &'a AcmeSettings) -> Result<Self> {
        const MISSING: &str =
            "a wildcard needs access to its DNS zone; see `minictl certificate settings --help`";
        match (
            settings.dns_hook(),
            settings.dns_server(),
            settings::signer(settings)?,
        ) {
            ("", "", _) | ("", _, None) => Err(Error::Invalid(MISSING.to_owned())),
            ("", server, Some(signer)) => Ok(Provider::Server(server, signer)),
            (hook, ..) => Ok(Provider::Hook(hook)),
        }
    }

    /// Adds or removes one value, and leaves others alone. It may be repeated.
    pub(crate) async fn apply(&self, action: Action, record: &DnsRecord) -> Result<()> {
        match self {
            Provider::Hook(program) => hook(program, action, record)
                .await
                .map_err(Error::temporary(&format!("run the DNS hook {program}"))),
            Provider::Server(server, signer) => update(server, signer, action, record)
                .await
                .map_err(Error::temporary(&format!(
                    "update {} at {server}",
                    record.name
                ))),
        }
    }
}

/// The arguments are those of lego's `exec` provider.
async fn hook(program: &str, action: Action, record: &DnsRecord) -> io::Result<()> {
    let verb = match action {
        Action::Present => "present",
        Action::Cleanup => "cleanup",
    };
    /// How much of the hook's error output is looked at.
    const MAX_ERROR_BYTES: u64 = 64 << 10;
    let mut child = Command::new(program)
        .args([verb, &record.name, &record.value])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let mut errors = child.stderr.take().ok_or(io::ErrorKind::BrokenPipe)?;
    let mut said = Vec::new();
    let finished = async {
        (&mut errors)
            .take(MAX_ERROR_BYTES)
            .read_to_end(&mut said)
            .await?;
        tokio::io::copy(&mut errors, &mut tokio::io::sink()).await?;
        child.wait().await
    };
    let status = timeout(HOOK_TIMEOUT, finished).await??;
    if status.success() {
        return Ok(());
    }
    let said = String::from_utf8_lossy(&said);
    let last_line = said.trim().lines().last().unwrap_or("it has failed");
    Err(io::Error::other(format!("{last_line:.300} ({status})")))
}

async fn update(
    server: &str,
    signer: &TSigner,
    action: Action,
    record: &DnsRecord,
) -> io::Result<()> {
    let name = canonical(
        server,
        Name::from_ascii(&record.name).map_err(io::Error::other)?,
    )
    .await?;
    let reply = query(server, &name, RecordType::SOA).await?;
    let mut records = reply.answers.into_iter().chain(reply.authorities);
    let apex = records
        .find(|record| record.record_type() == RecordType::SOA && record.name.zone_of(&name));
    let zone = apex
        .ok_or_else(|| io::Error::other(format!("it has no zone for {name}")))?
        .name;
    let text = TXT::try_new(iter::once(record.value.as_bytes())).map_err(io::Error::other)?;
    let text = RData::TXT(text);
    let set = RecordSet::from(Record::from_rdata(name.clone(), TTL_SECONDS, text.clone()));
    let mut message = match action {
        Action::Present => update_message::append(set, zone, false, false),
        Action::Cleanup => update_message::delete_by_rdata(set, zone, false),
    };
    message
        .finalize(signer, now().as_secs().unsigned_abs())
        .map_err(io::Error::other)?;
    let code = exchange(server, &message).await?.metadata.response_code;
    if code != ResponseCode::NoError {
        return Err(io::Error::other(format!(
            "it answers \"{code}\"; check the key and its permissions"
        )));
    }
    let stored = query(server, &name, RecordType::TXT).await?.answers;
    if stored.iter().any(|record| record.data == text) == (action == Action::Present) {
        Ok(())
    } else {
        Err(io::Error::other(
            "it has accepted the update, but not applied it",
        ))
    }
}

/// Follows CNAME records, beside which a TXT record would be dropped without an error. The host's
/// resolver is asked about names that the server has no zone for.
async fn canonical(server: &str, mut name: Name) -> io::Result<Name> {
    for _ in 0..MAX_ALIASES {
        let mut reply = query(server, &name, RecordType::CNAME).await?;
        if !reply.metadata.authoritative
            && let Some(resolver) = resolver()
        {
            reply = query(&resolver, &name, RecordType::CNAME)
                .await
                .unwrap_or(reply);
        }
        match reply.answers.into_iter().next().map(|answer| answer.data) {
            Some(RData::CNAME(target)) => name = target.0,
            _ => return Ok(name),
        }
    }
    Err(io::Error::other("its CNAME records form a loop"))
}

fn resolver() -> Option<String> {
    let text = std::fs::read_to_string("/etc/resolv.conf").ok()?;
    text.lines()
        .find_map(|line| Some(line.strip_prefix("nameserver")?.trim().to_owned()))
}

async fn query(server: &str, name: &Name, kind: RecordType) -> io::Result<Message> {
    let mut message = Message::query();
    message.metadata.recursion_desired = true;
    message.add_query(Query::query(name.clone(), kind));
    exchange(server, &message).await
}

async fn exchange(server: &str, message: &Message) -> io::Result<Message> {
    let address = match server.parse::<IpAddr>() {
        Ok(address) => SocketAddr::new(address, 53).to_string(),
        Err(_) if server.contains(':') => server.to_owned(),
        Err(_) => format!("{server}:53"),
    };
    let request = message.to_vec().map_err(io::Error::other)?;
    let length = u16::try_from(request.len()).map_err(io::Error::other)?;
    let talk = async {
        let mut stream = TcpStream::connect(address).await?;
        stream
            .write_all(&[&length.to_be_bytes()[..], &request].concat())
            .await?;
        let mut reply = vec![0; stream.read_u16().await?.into()];
        stream.read_exact(&mut reply).await?;
        Message::from_vec(&reply).map_err(io::Error::other)
    };
    timeout(QUERY_TIMEOUT, talk).await?
}
