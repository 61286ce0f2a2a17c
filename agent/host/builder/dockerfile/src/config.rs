//! The configuration of an image, and the instructions that change it.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value, json};
use spec::environment;
use spec::health::HealthCheck;
use spec::port::ExposedPort;

use crate::error::Error;
use crate::expand::Scope;
use crate::instruction::{Command, Kind, Setting};
use crate::mistake::InstructionError;
use crate::{parse, path};

/// The `config` object of an image's configuration (image-spec, config.md), with Docker's
/// additions.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Config {
    /// `USER[:GROUP]`; empty for root.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "is_default")]
    pub user: String,
    /// The keys are ports, such as `80/tcp`.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "is_default")]
    pub exposed_ports: Map<String, Value>,
    /// The environment variables, each as `NAME=VALUE`.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "is_default")]
    pub env: Vec<String>,
    /// The program that receives the command.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "is_default")]
    pub entrypoint: Vec<String>,
    /// The default command.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "is_default")]
    pub cmd: Vec<String>,
    /// The keys are paths.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "is_default")]
    pub volumes: Map<String, Value>,
    /// The working directory; empty for the root.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "is_default")]
    pub working_dir: String,
    /// The labels of the image.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "is_default")]
    pub labels: BTreeMap<String, String>,
    /// Instructions that run when another build starts from this image.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "is_default")]
    pub on_build: Vec<String>,
    /// The shell for commands in the shell form; empty for `/bin/sh -c`.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "is_default")]
    pub shell: Vec<String>,
    /// Fields that are only written or passed on, such as `Healthcheck` and `StopSignal`.
    #[serde(flatten)]
    pub other: Map<String, Value>,
}

/// Programs in Go write `null` for empty lists and maps.
fn nullable<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de> + Default,
{
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Applies instructions such as `ENV A=b` to a configuration, for `commit --change` and
/// `import --change`.
///
/// # Errors
/// An invalid instruction, or one that needs a build, such as `RUN`.
pub fn apply_changes(config: &mut Config, changes: &[String]) -> Result<(), Error> {
    let mut has_own_cmd = false;
    for change in changes {
        let fail = |why: InstructionError| Error::new(format!("invalid change {change:?}: {why}"));
        let Kind::Set(setting) = parse::single(change).map_err(fail)?.kind else {
            return Err(fail(InstructionError::NotASetting));
        };
        let scope = Scope {
            variables: &config.env.clone(),
            escape: '\\',
        };
        let setting = setting.expanded(scope).map_err(fail)?;
        config.apply(&setting, &mut has_own_cmd).map_err(fail)?;
    }
    Ok(())
}

impl Setting {
    /// Expands variables. All words see the variables from before the instruction. Commands are
    /// left to the shell.
    pub(crate) fn expanded(&self, scope: Scope<'_>) -> Result<Setting, InstructionError> {
        let words = |words: &[String]| -> Result<Vec<_>, InstructionError> {
            words.iter().map(|word| scope.word(word)).collect()
        };
        let pairs = |pairs: &[(String, String)]| -> Result<Vec<_>, InstructionError> {
            let pair =
                |(name, value): &(String, String)| Ok((scope.word(name)?, scope.word(value)?));
            pairs.iter().map(pair).collect()
        };
        Ok(match self {
            Setting::Env(variables) => Setting::Env(pairs(variables)?),
            Setting::Label(labels) => Setting::Label(pairs(labels)?),
            Setting::Expose(ports) => Setting::Expose(words(ports)?),
            Setting::Volume(paths) => Setting::Volume(words(paths)?),
            Setting::StopSignal(signal) => Setting::StopSignal(scope.word(signal)?),
            Setting::User(user) => Setting::User(scope.word(user)?),
            Setting::Workdir(path) => Setting::Workdir(scope.word(path)?),
            other => other.clone(),
        })
    }
}

impl Config {
    /// Applies an expanded instruction, and returns its line for the image's history. `has_own_cmd`
    /// tracks whether there was a `CMD`: `ENTRYPOINT` removes only a command that was inherited.
    pub(crate) fn apply(
        &mut self,
        setting: &Setting,
        has_own_cmd: &mut bool,
    ) -> Result<String, InstructionError> {
        Ok(match setting {
            Setting::Cmd(command) => {
                self.cmd = self.arguments(command);
                *has_own_cmd = true;
                format!("CMD {}", quoted(&self.cmd))
            }
            Setting::Entrypoint(command) => {
                self.entrypoint = self.arguments(command);
                if !*has_own_cmd {
                    self.cmd.clear();
                }
                format!("ENTRYPOINT {}", quoted(&self.entrypoint))
            }
            Setting::Env(variables) => {
                for entry in entries(variables) {
                    environment::check(&entry)?;
                    environment::set(&mut self.env, entry);
                }
                format!("ENV {}", entries(variables).join(" "))
            }
            Setting::Expose(words) => {
                let ports = ports(words)?;
                self.exposed_ports.extend(as_keys(&ports));
                format!("EXPOSE [{}]", ports.join(" "))
            }
            Setting::Healthcheck(check) => {
                self.other.insert("Healthcheck".into(), health_json(check));
                format!("HEALTHCHECK {}", quoted(&check.test))
            }
            Setting::Label(labels) => {
                self.labels.extend(labels.iter().cloned());
                format!("LABEL {}", entries(labels).join(" "))
            }
            Setting::Onbuild(trigger) => {
                self.on_build.push(trigger.clone());
                format!("ONBUILD {trigger}")
            }
            Setting::Shell(shell) => {
                self.shell.clone_from(shell);
                format!("SHELL [{}]", shell.join(" "))
            }
            Setting::StopSignal(signal) => {
                spec::signal::parse(signal)?;
                self.other.insert("StopSignal".into(), json!(signal));
                format!("STOPSIGNAL {signal}")
            }
            Setting::User(user) => {
                self.user.clone_from(user);
                format!("USER {user}")
            }
            Setting::Volume(paths) => {
                if paths.iter().any(String::is_empty) {
                    return Err(InstructionError::EmptyVolume);
                }
                self.volumes.extend(as_keys(paths));
                format!("VOLUME [{}]", paths.join(" "))
            }
            Setting::Workdir(directory) => {
                self.working_dir = path::absolute(&self.working_dir, directory);
                format!("WORKDIR {}", self.working_dir)
            }
        })
    }

    /// The program and arguments that run a command.
    pub(crate) fn arguments(&self, command: &Command) -> Vec<String> {
        match command {
            Command::Exec(words) => words.clone(),
            Command::Shell(script) if self.shell.is_empty() => {
                vec!["/bin/sh".to_owned(), "-c".to_owned(), script.clone()]
            }
            Command::Shell(script) => [&self.shell, std::slice::from_ref(script)].concat(),
        }
    }
}

/// `NAME=VALUE` for each pair.
pub(crate) fn entries(pairs: &[(String, String)]) -> Vec<String> {
    let entry = |(name, value): &(String, String)| format!("{name}={value}");
    pairs.iter().map(entry).collect()
}

fn quoted(words: &[String]) -> String {
    let words: Vec<String> = words.iter().map(|word| format!("{word:?}")).collect();
    format!("[{}]", words.join(" "))
}

fn as_keys(names: &[String]) -> impl Iterator<Item = (String, Value)> {
    names.iter().map(|name| (name.clone(), json!({})))
}

/// A variable may contain several ports. Of `8080:80`, only the container's port counts.
fn ports(words: &[String]) -> Result<Vec<String>, InstructionError> {
    let mut ports = Vec::new();
    for word in words.iter().flat_map(|word| word.split_whitespace()) {
        let range: ExposedPort = word.rsplit(':').next().unwrap_or(word).parse()?;
        ports.extend((range.first..=range.last).map(|port| format!("{port}/{}", range.protocol)));
    }
    Ok(ports)
}

/// Docker's format: durations are nanoseconds, and defaults are left out.
pub fn health_json(check: &HealthCheck) -> Value {
    let nanoseconds = |time: Option<Duration>| u64::try_from(time?.as_nanos()).ok();
    let mut object = json!({ "Test": check.test });
    for (name, number) in [
        ("Interval", nanoseconds(check.interval)),
        ("Timeout", nanoseconds(check.timeout)),
        ("StartPeriod", nanoseconds(check.start_period)),
        ("StartInterval", nanoseconds(check.start_interval)),
        ("Retries", check.retries.map(u64::from)),
    ] {
        if let Some(number) = number.filter(|number| *number > 0) {
            object[name] = json!(number);
        }
    }
    object
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_keep_the_other_fields() {
        let before = json!({"Env": ["A=1"], "Cmd": ["old"], "Labels": null, "Future": 7});
        let mut config: Config = serde_json::from_value(before).unwrap();
        let changes = ["CMD a b", "ENTRYPOINT [\"e\"]", "ENV B=$A"].map(str::to_owned);
        apply_changes(&mut config, &changes).unwrap();
        let after = json!({
            "Env": ["A=1", "B=1"],
            "Entrypoint": ["e"],
            "Cmd": ["/bin/sh", "-c", "a b"],
            "Future": 7,
        });
        assert_eq!(serde_json::to_value(&config).unwrap(), after);
        let error = apply_changes(&mut config, &["RUN true".to_owned()]).unwrap_err();
        assert!(error.message.contains("use CMD, ENTRYPOINT"), "{error}");
    }
}
