//! The messages for journald and syslog, with the fields and formats of Docker's drivers. Pure.

use std::collections::BTreeMap;

use jiff::ZonedDateTime;
use runtime::log::Stream;
use serde::{Deserialize, Serialize};
use spec::log::{LogConfig, Syslog, SyslogAddress, SyslogFormat, TagValues};

use crate::error::Result;
use crate::record::{Record, short};

/// The longest field name that journald accepts.
const MAX_FIELD_NAME: usize = 64;

/// What a forwarder needs to know of its container, whose record may be removed first.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Job {
    pub(super) name: String,
    pub(super) log: LogConfig,
    pub(super) tag: String,
    /// The fields that every entry of the journal gets.
    pub(super) fields: BTreeMap<String, String>,
}

impl Job {
    pub(super) fn of(record: &Record) -> Result<Job> {
        let log = record.spec.container.log.clone();
        let settings = log.settings()?;
        let tag = log.tag(&TagValues {
            id: &record.id,
            name: &record.name,
            image_id: &record.image_id,
            image: &record.image,
        })?;
        let labels = record
            .labels
            .iter()
            .map(|(name, value)| (&**name, &**value));
        let labels = labels.filter(|(name, _)| settings.labels.contains(name));
        let env = record
            .process
            .env
            .iter()
            .filter_map(|variable| variable.split_once('='));
        let env = env.filter(|(name, _)| settings.env.contains(name));
        let own: [(&str, &str); 6] = [
            ("CONTAINER_ID", short(&record.id)),
            ("CONTAINER_ID_FULL", &record.id),
            ("CONTAINER_NAME", &record.name),
            ("CONTAINER_TAG", &tag),
            ("SYSLOG_IDENTIFIER", &tag),
            ("IMAGE_NAME", &record.image),
        ];
        let fields = labels.chain(env).chain(own);
        let fields = fields
            .filter_map(|(name, value)| Some((field_name(name)?, value.to_owned())))
            .collect();
        Ok(Job {
            name: record.name.clone(),
            log,
            tag,
            fields,
        })
    }
}

/// A valid name for a field of the journal; `None` if it has no letter.
fn field_name(name: &str) -> Option<String> {
    let name = &name[name.find(|c: char| c.is_ascii_alphabetic())?..];
    let mut name = name.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
    name.truncate(MAX_FIELD_NAME);
    Some(name.to_ascii_uppercase())
}

/// A line of output, or a part of a long one.
pub(super) struct Message<'a> {
    pub(super) time: ZonedDateTime,
    pub(super) stream: Stream,
    pub(super) text: &'a [u8],
    /// Whether the line continues in the next message.
    pub(super) partial: bool,
}

impl Message<'_> {
    /// Returns the syslog severity: `info` for standard output, `err` for standard error.
    fn severity(&self) -> u8 {
        match self.stream {
            Stream::Stdout => 6,
            Stream::Stderr => 3,
        }
    }

    /// A datagram of systemd's native journal protocol. All fields have the binary form, which
    /// allows any value.
    pub(super) fn for_journal(&self, fields: &BTreeMap<String, String>) -> Vec<u8> {
        let mut datagram = Vec::new();
        let mut add = |name: &str, value: &[u8]| {
            let length = (value.len() as u64).to_le_bytes();
            datagram.extend([name.as_bytes(), b"\n", &length, value, b"\n"].concat());
        };
        add("MESSAGE", self.text);
        add("PRIORITY", &[b'0' + self.severity()]);
        add(
            "SYSLOG_TIMESTAMP",
            self.time.timestamp().to_string().as_bytes(),
        );
        if self.partial {
            add("CONTAINER_PARTIAL_MESSAGE", b"true");
        }
        for (name, value) in fields {
            add(name, value.as_bytes());
        }
        datagram
    }

    /// A syslog message with its framing: a newline, and for RFC 5424 over TLS also its length, as
    /// RFC 5425 requires.
    pub(super) fn for_syslog(&self, syslog: &Syslog, host: &str, tag: &str, pid: u32) -> Vec<u8> {
        let priority = syslog.facility * 8 + self.severity();
        let tag = tag.replace(|c: char| !c.is_ascii_graphic(), "_");
        let time = self.time.strftime(match syslog.format {
            SyslogFormat::Local | SyslogFormat::Rfc3164 => "%b %e %H:%M:%S",
            SyslogFormat::Rfc5424 => "%Y-%m-%dT%H:%M:%S%:z",
            SyslogFormat::Rfc5424Micro => "%Y-%m-%dT%H:%M:%S%.6f%:z",
        });
        let (header, is_counted) = match syslog.format {
            SyslogFormat::Local => (format!("<{priority}>{time} {tag}[{pid}]: "), false),
            SyslogFormat::Rfc3164 => (format!("<{priority}>{time} {host} {tag}[{pid}]: "), false),
            // Strict receivers refuse an APP-NAME or MSGID that is longer.
            _ => (
                format!("<{priority}>1 {time} {host} {tag:.48} {pid} {tag:.32} - "),
                matches!(syslog.address, SyslogAddress::Tls(..)),
            ),
        };
        let message = [header.as_bytes(), self.text, b"\n"].concat();
        if is_counted {
            [format!("{} ", message.len()).into_bytes(), message].concat()
        } else {
            message
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn syslog_messages_have_their_format_and_framing() {
        use SyslogFormat::*;
        let message = Message {
            time: "2026-01-02T03:04:05.5+01:00[+01:00]".parse().unwrap(),
            stream: Stream::Stderr,
            text: b"hi",
            partial: false,
        };
        for (format, address, expected) in [
            (Local, "udp://a", "<27>Jan  2 03:04:05 a_b[7]: hi\n"),
            (Rfc3164, "tcp+tls://a", "<27>Jan  2 03:04:05 h a_b[7]: hi\n"),
            (
                Rfc5424,
                "tcp+tls://a",
                "49 <27>1 2026-01-02T03:04:05+01:00 h a_b 7 a_b - hi\n",
            ),
            (
                Rfc5424Micro,
                "tcp://a",
                "<27>1 2026-01-02T03:04:05.500000+01:00 h a_b 7 a_b - hi\n",
            ),
        ] {
            let syslog = Syslog {
                format,
                address: address.parse().unwrap(),
                ..Syslog::default()
            };
            let sent = message.for_syslog(&syslog, "h", "a\nb", 7);
            assert_eq!(String::from_utf8(sent).unwrap(), expected);
        }
    }
}
