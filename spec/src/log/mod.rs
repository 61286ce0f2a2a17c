//! Log drivers and their options, with Docker's names.

mod syslog;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::str::FromStr;

use regex_lite::Regex;
use serde::{Deserialize, Serialize};

use crate::ParseError;
use crate::size::ByteSize;
pub use syslog::{Syslog, SyslogAddress, SyslogFormat};

/// Where the output of a container goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LogDriver {
    /// The output goes to files on the host. They are in CRI format, but clients of Docker expect
    /// this name.
    #[default]
    JsonFile,
    /// The output goes to the same files as with `JsonFile`.
    Local,
    /// The output is discarded.
    None,
    /// The output goes to files, and from there to the host's journal.
    Journald,
    /// The output goes to files, and from there to a syslog server.
    Syslog,
}

impl LogDriver {
    /// All drivers.
    pub const ALL: [Self; 5] = [
        Self::JsonFile,
        Self::Local,
        Self::None,
        Self::Journald,
        Self::Syslog,
    ];

    /// The value of `--log-driver`.
    pub fn name(self) -> &'static str {
        match self {
            Self::JsonFile => "json-file",
            Self::Local => "local",
            Self::None => "none",
            Self::Journald => "journald",
            Self::Syslog => "syslog",
        }
    }

    /// The name that a service stores. It is empty for the drivers that only write files, so that
    /// spelling out the default replaces no tasks.
    pub fn stored_name(self) -> String {
        match self {
            Self::JsonFile | Self::Local => String::new(),
            other => other.name().to_owned(),
        }
    }

    /// Whether it sends the lines to a receiver.
    pub fn forwards(self) -> bool {
        matches!(self, Self::Journald | Self::Syslog)
    }
}

impl FromStr for LogDriver {
    type Err = ParseError;

    /// An empty name means the default.
    fn from_str(name: &str) -> Result<Self, ParseError> {
        let found = Self::ALL.into_iter().find(|driver| driver.name() == name);
        let example = "local, json-file, journald, syslog or none";
        found
            .or(name.is_empty().then(Self::default))
            .ok_or_else(|| ParseError::new("log driver", name, "it is not supported", example))
    }
}

/// A log driver with its options as they were written.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct LogConfig {
    /// The value of `--log-driver`.
    pub driver: LogDriver,
    /// The values of `--log-opt`.
    pub options: BTreeMap<String, String>,
}

/// The parsed options of a [`LogConfig`].
#[derive(Debug, Default)]
pub struct LogSettings {
    /// The size at which a file is rotated.
    pub max_size: Option<ByteSize>,
    /// The number of files.
    pub max_files: Option<u32>,
    /// The least amount of output that must be able to wait for the receiver.
    pub buffer: Option<ByteSize>,
    /// The labels that become fields of the journal.
    pub labels: Selection,
    /// The environment variables that become fields of the journal.
    pub env: Selection,
    /// The options of the driver `syslog`.
    pub syslog: Syslog,
    /// The names of the options that the driver does not support.
    pub unsupported: Vec<String>,
}

/// Names that were listed or match a pattern.
#[derive(Debug, Default)]
pub struct Selection {
    names: Vec<String>,
    pattern: Option<Regex>,
}

impl Selection {
    /// Whether `name` is selected.
    pub fn contains(&self, name: &str) -> bool {
        self.names.iter().any(|listed| listed == name)
            || self
                .pattern
                .as_ref()
                .is_some_and(|pattern| pattern.is_match(name))
    }
}

/// The values for the placeholders of the option `tag`.
#[derive(Debug, Default)]
pub struct TagValues<'a> {
    /// The full ID of the container.
    pub id: &'a str,
    /// The name of the container.
    pub name: &'a str,
    /// The ID of its image, with `sha256:`.
    pub image_id: &'a str,
    /// The name of its image.
    pub image: &'a str,
}

impl LogConfig {
    /// Parses the options.
    ///
    /// # Errors
    /// A supported option has an invalid value.
    pub fn settings(&self) -> Result<LogSettings, ParseError> {
        let mut settings = LogSettings::default();
        for (name, value) in &self.options {
            if !self.set(&mut settings, name, value)? {
                settings.unsupported.push(name.clone());
            }
        }
        settings.syslog.check()?;
        Ok(settings)
    }

    /// Returns false if the driver does not support the option.
    fn set(&self, settings: &mut LogSettings, name: &str, value: &str) -> Result<bool, ParseError> {
        let names = || value.split(',').map(str::to_owned).collect();
        let pattern = || {
            Regex::new(value).map_err(|why| {
                ParseError::new("regular expression", value, why.to_string(), "^APP_")
            })
        };
        let size = |what| {
            value
                .parse::<ByteSize>()
                .map_err(|error| ParseError { what, ..error })
        };

        match (name, self.driver) {
            ("max-size" | "cache-max-size", _) => {
                settings.max_size = Some(size("log option max-size")?)
            }
            ("max-file" | "cache-max-file", _) => {
                let files = value.parse::<u32>().ok().filter(|files| *files > 0);
                let why = "it is not a number of files";
                let error = || ParseError::new("log option max-file", value, why, "3");
                settings.max_files = Some(files.ok_or_else(error)?);
            }
            // These values ask for what is always done.
            ("mode", _) => return Ok(value == "non-blocking"),
            ("compress" | "cache-compress" | "cache-disabled", _) => return Ok(value == "false"),
            (_, driver) if !driver.forwards() => return Ok(false),
            ("max-buffer-size", _) => settings.buffer = Some(size("log option max-buffer-size")?),
            ("tag", _) => drop(self.tag(&TagValues::default())?),
            (_, LogDriver::Syslog) => return settings.syslog.set(name, value),
            ("labels", _) => settings.labels.names = names(),
            ("labels-regex", _) => settings.labels.pattern = Some(pattern()?),
            ("env", _) => settings.env.names = names(),
            ("env-regex", _) => settings.env.pattern = Some(pattern()?),
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// The name under which the receiver gets the lines: the option `tag`, or the short ID.
    ///
    /// # Errors
    /// The option has an unknown placeholder.
    pub fn tag(&self, values: &TagValues<'_>) -> Result<String, ParseError> {
        let given = self.options.get("tag").filter(|tag| !tag.is_empty());
        let template = given.map_or("{{.ID}}", String::as_str);
        let invalid = || {
            let why = "the placeholders are .ID, .FullID, .Name, .ImageID, .ImageFullID, .ImageName and .DaemonName";
            ParseError::new("log option tag", template, why, "{{.Name}}")
        };

        let mut tag = String::new();
        let mut rest = template;
        while let Some((text, after)) = rest.split_once("{{") {
            let (placeholder, after) = after.split_once("}}").ok_or_else(invalid)?;
            tag += text;
            tag += match placeholder.trim() {
                ".ID" => short(values.id),
                ".FullID" => values.id,
                ".Name" => values.name,
                ".ImageID" => short(values.image_id.trim_start_matches("sha256:")),
                ".ImageFullID" => values.image_id,
                ".ImageName" => values.image,
                ".DaemonName" => "mini",
                _ => return Err(invalid()),
            };
            rest = after;
        }
        Ok(tag + rest)
    }
}

fn short(id: &str) -> &str {
    id.get(..12).unwrap_or(id)
}
