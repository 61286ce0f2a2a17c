//! The options of the log driver `syslog`.

use std::path::PathBuf;
use std::str::FromStr;

use url::{Host, Position, Url};

use crate::ParseError;

const DEFAULT_PORT: u16 = 514;
/// The facilities 0 to 11 of RFC 5424, section 6.2.1. `local0` to `local7` are 16 to 23.
const FACILITIES: [&str; 12] = [
    "kern", "user", "mail", "daemon", "auth", "syslog", "lpr", "news", "uucp", "cron", "authpriv",
    "ftp",
];

/// Where and how syslog messages are sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Syslog {
    /// The receiver; by default `/dev/log`.
    pub address: SyslogAddress,
    /// The facility, from 0 to 23; by default that of `daemon`.
    pub facility: u8,
    /// The format of the header.
    pub format: SyslogFormat,
    /// A PEM file with the authorities to trust instead of the host's.
    pub ca: Option<PathBuf>,
    /// A PEM file with the client's certificate.
    pub certificate: Option<PathBuf>,
    /// A PEM file with its key.
    pub key: Option<PathBuf>,
}

/// The value of `syslog-address`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SyslogAddress {
    /// `unix://PATH` or `unixgram://PATH`: a socket of either type.
    Unix(PathBuf),
    /// `udp://HOST:PORT`: a server that is reached over UDP.
    Udp(String, u16),
    /// `tcp://HOST:PORT`: a server that is reached over TCP.
    Tcp(String, u16),
    /// `tcp+tls://HOST:PORT`: a server that is reached over TLS.
    Tls(String, u16),
}

/// The value of `syslog-format`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SyslogFormat {
    /// The format of syslog(3), which has no host name.
    Local,
    /// The format of RFC 3164.
    Rfc3164,
    /// RFC 5424, with whole seconds.
    Rfc5424,
    /// RFC 5424, with microseconds.
    Rfc5424Micro,
}

impl Default for Syslog {
    fn default() -> Self {
        Syslog {
            address: SyslogAddress::Unix("/dev/log".into()),
            facility: 3,
            format: SyslogFormat::Local,
            ca: None,
            certificate: None,
            key: None,
        }
    }
}

impl Syslog {
    /// Returns false if the option is unknown.
    pub(super) fn set(&mut self, name: &str, value: &str) -> Result<bool, ParseError> {
        let invalid = |what, why, example| ParseError::new(what, value, why, example);
        let file = || {
            if value.starts_with('/') {
                Ok(Some(PathBuf::from(value)))
            } else {
                Err(invalid(
                    "TLS file",
                    "it is not an absolute path",
                    "/etc/ssl/logs.pem",
                ))
            }
        };
        match (name, value) {
            ("syslog-address" | "syslog-facility" | "syslog-format", "")
            | ("syslog-tls-skip-verify", "false") => {}
            ("syslog-address", _) => self.address = value.parse()?,
            ("syslog-facility", _) => {
                let unknown = || invalid("syslog-facility", "it is unknown", "daemon or local0");
                self.facility = facility(value).ok_or_else(unknown)?;
            }
            ("syslog-format", "rfc3164") => self.format = SyslogFormat::Rfc3164,
            ("syslog-format", "rfc5424") => self.format = SyslogFormat::Rfc5424,
            ("syslog-format", "rfc5424micro") => self.format = SyslogFormat::Rfc5424Micro,
            ("syslog-format", _) => {
                return Err(invalid(
                    "syslog-format",
                    "it is unknown",
                    "rfc3164, rfc5424 or rfc5424micro",
                ));
            }
            ("syslog-tls-ca-cert", _) => self.ca = file()?,
            ("syslog-tls-cert", _) => self.certificate = file()?,
            ("syslog-tls-key", _) => self.key = file()?,
            ("syslog-tls-skip-verify", _) => {
                let why =
                    "the receiver is always verified, so name its authority in syslog-tls-ca-cert";
                return Err(invalid("syslog-tls-skip-verify", why, "false"));
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Refuses TLS files that would not be used.
    pub(super) fn check(&self) -> Result<(), ParseError> {
        let Some(file) = [&self.certificate, &self.key, &self.ca]
            .into_iter()
            .flatten()
            .next()
        else {
            return Ok(());
        };
        let (why, example) = match self.address {
            SyslogAddress::Tls(..) if self.certificate.is_some() == self.key.is_some() => {
                return Ok(());
            }
            SyslogAddress::Tls(..) => (
                "syslog-tls-cert and syslog-tls-key must both be set",
                "syslog-tls-key=/etc/ssl/logs.key",
            ),
            _ => (
                "the address is not encrypted",
                "syslog-address=tcp+tls://logs.example.com:6514",
            ),
        };
        Err(ParseError::new(
            "TLS file",
            &file.to_string_lossy(),
            why,
            example,
        ))
    }
}

fn facility(name: &str) -> Option<u8> {
    let below = |text: &str, end: u8| text.parse::<u8>().ok().filter(|number| *number < end);
    let named = (0..)
        .zip(FACILITIES)
        .find_map(|(number, facility)| (facility == name).then_some(number));
    let local = || Some(16 + below(name.strip_prefix("local")?, 8)?);
    named.or_else(local).or_else(|| below(name, 24))
}

impl FromStr for SyslogAddress {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let invalid = |why| {
            ParseError::new(
                "syslog-address",
                text,
                why,
                "tcp://192.0.2.7:514 or unix:///dev/log",
            )
        };
        let (scheme, rest) = text.split_once("://").unwrap_or_default();
        let address = match scheme {
            "unix" | "unixgram" if rest.starts_with('/') => return Ok(Self::Unix(rest.into())),
            "unix" | "unixgram" => return Err(invalid("the path is not absolute")),
            "udp" => Self::Udp,
            "tcp" => Self::Tcp,
            "tcp+tls" => Self::Tls,
            _ => {
                return Err(invalid(
                    "the protocol must be udp, tcp, tcp+tls, unix or unixgram",
                ));
            }
        };

        let url = Url::parse(text).map_err(|error| match error {
            url::ParseError::InvalidPort => invalid("the port is invalid"),
            _ => invalid("the host is invalid"),
        })?;
        let has_more = rest.contains('@') || !url[Position::AfterPort..].is_empty();
        let host = match url.host().filter(|_| !has_more) {
            Some(Host::Ipv6(ip)) => ip.to_string(),
            Some(Host::Domain(name)) if name.chars().all(is_host_character) => name.to_owned(),
            _ => return Err(invalid("the host is invalid")),
        };
        Ok(address(host, url.port().unwrap_or(DEFAULT_PORT)))
    }
}

fn is_host_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || "-_.".contains(character)
}
