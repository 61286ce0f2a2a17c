//! The variables and the configuration of a stage, from one instruction to the next.

use std::collections::BTreeMap;

use spec::environment;

use crate::config::{Config, entries};
use crate::expand::Scope;
use crate::instruction::Setting;
use crate::mistake::InstructionError;
use crate::step::Action;

/// The `PATH` for images that have none.
const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

#[derive(Debug, Clone)]
pub(super) struct State {
    pub(super) config: Config,
    pub(super) platform: String,
    pub(super) author: Option<String>,
    /// `NAME=VALUE` from `ENV` and `ARG`; the later instruction wins. Only `ENV` also reaches the
    /// configuration.
    pub(super) variables: Vec<String>,
    /// `NAME=VALUE` from `ARG`, for the history.
    pub(super) arguments: Vec<String>,
    has_own_cmd: bool,
    escape: char,
}

impl State {
    pub(super) fn new(mut config: Config, platform: String, escape: char) -> State {
        if environment::get(&config.env, "PATH").is_none() {
            config.env.push(format!("PATH={DEFAULT_PATH}"));
        }
        // An entry without a value would be filled in from the environment of the builder.
        let variables = config.env.iter().filter(|entry| entry.contains('='));
        State {
            variables: variables.cloned().collect(),
            config,
            platform,
            author: None,
            arguments: Vec::new(),
            has_own_cmd: false,
            escape,
        }
    }

    /// The state of a stage that starts from this one.
    pub(super) fn inherited(&self) -> State {
        State {
            has_own_cmd: false,
            ..self.clone()
        }
    }

    pub(super) fn scope(&self) -> Scope<'_> {
        Scope {
            variables: &self.variables,
            escape: self.escape,
        }
    }

    /// Applies an instruction to the configuration. Returns its line for the history, and what it
    /// does to files.
    pub(super) fn set(
        &mut self,
        setting: &Setting,
    ) -> Result<(String, Option<Action>), InstructionError> {
        let setting = setting.expanded(self.scope())?;
        let history = self.config.apply(&setting, &mut self.has_own_cmd)?;
        let mut action = None;
        match &setting {
            Setting::Env(pairs) => {
                for entry in entries(pairs) {
                    environment::set(&mut self.variables, entry);
                }
            }
            Setting::Workdir(_) if self.config.working_dir != "/" => {
                action = Some(Action::MakeDirectory {
                    path: self.config.working_dir.clone(),
                    owner: Some(self.config.user.clone()).filter(|user| !user.is_empty()),
                });
            }
            _ => {}
        }
        Ok((history, action))
    }

    /// Applies `ARG`, from left to right. The value is that of `--build-arg`, else the default,
    /// else that of a global argument.
    pub(super) fn declare(
        &mut self,
        arguments: &[(String, Option<String>)],
        given: &BTreeMap<String, String>,
        globals: &[String],
    ) -> Result<String, InstructionError> {
        let mut history = "ARG".to_owned();
        for (name, default) in arguments {
            let value = match (given.get(name), default) {
                (Some(value), _) => Some(value.clone()),
                (None, Some(default)) => Some(self.scope().word(default)?),
                (None, None) => environment::get(globals, name).map(str::to_owned),
            };
            history.push_str(&format!(" {name}"));
            if let Some(value) = value {
                history.push_str(&format!("={value}"));
                environment::set(&mut self.variables, format!("{name}={value}"));
                environment::set(&mut self.arguments, format!("{name}={value}"));
            }
        }
        Ok(history)
    }
}
