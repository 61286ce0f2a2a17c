//! The daemon that an option, the environment or the current context names.

use crate::endpoint::Endpoint;
use crate::error::Error;
use crate::saved::{Contexts, DEFAULT};
use crate::{key, variable};

/// A daemon that was named. Where there is none, commands are for this host.
#[derive(Clone, Debug)]
pub struct Target {
    /// The address of the daemon.
    pub endpoint: Endpoint,
    /// The option and its value that name the same daemon to another `minictl`.
    pub option: [String; 2],
    /// The setting as the user knows it, such as `MINI_HOST=ssh://prod`.
    pub setting: String,
    /// What the user does to get this host instead.
    pub undo: &'static str,
}

impl Target {
    /// Options win over the environment, and that wins over the current context. A setting that
    /// can't be read is an error, because it may mean another host.
    pub fn find(host: Option<&str>, context: Option<&str>) -> Result<Option<Self>, Error> {
        if host.is_some() || context.is_some() {
            return Self::of_options(host, context);
        }
        if let Some(host) = variable("MINI_HOST") {
            return Self::of_host(&host, format!("MINI_HOST={host}"), "unset MINI_HOST");
        }
        if let Some(name) = variable("MINI_CONTEXT") {
            return Self::of_context(&name, format!("MINI_CONTEXT={name}"), "unset MINI_CONTEXT");
        }
        if key::is_set() {
            return Self::of_host(&key::host()?, "MINI_KEY".to_owned(), "unset MINI_KEY");
        }
        let contexts = Contexts::load();
        let contexts = contexts.map_err(explain("current context", "add `--context default`"))?;
        let Some(name) = contexts.current else {
            return refuse_settings_of_docker().map(|()| None);
        };
        let undo = "add `--context default`, or run `minictl context use default`";
        Self::of_context(&name, format!("current context {name}"), undo)
    }

    /// The daemon that `-H` or `--context` names.
    pub fn of_options(host: Option<&str>, context: Option<&str>) -> Result<Option<Self>, Error> {
        match (host, context) {
            (None, None) => Ok(None),
            (Some(host), None) => Self::of_host(host, format!("-H {host}"), "leave out -H"),
            (None, Some(name)) => {
                Self::of_context(name, format!("--context {name}"), "use `--context default`")
            }
            // The parser misses this if one stands before the verb, and the other after it.
            (Some(_), Some(_)) => Err(Error::setting("use either -H or --context, not both")),
        }
    }

    /// Returns the name of the context, if one names the daemon.
    pub fn context(&self) -> Option<&str> {
        let [option, value] = &self.option;
        (option == "--context").then_some(value)
    }

    /// Returns whether a deploy key is set, but this daemon is reached without it.
    pub fn ignores_key(&self) -> bool {
        key::is_set() && !matches!(self.endpoint, Endpoint::Key(_))
    }

    fn of_host(host: &str, setting: String, undo: &'static str) -> Result<Option<Self>, Error> {
        Ok(Some(Target {
            endpoint: Endpoint::parse(host, None).map_err(explain(&setting, undo))?,
            option: ["--host".to_owned(), host.to_owned()],
            setting,
            undo,
        }))
    }

    fn of_context(name: &str, setting: String, undo: &'static str) -> Result<Option<Self>, Error> {
        if name == DEFAULT {
            return Ok(None);
        }
        let endpoint = Contexts::load().and_then(|all| Endpoint::from_saved(all.get(name)?));
        Ok(Some(Target {
            endpoint: endpoint.map_err(explain(&setting, undo))?,
            option: ["--context".to_owned(), name.to_owned()],
            setting,
            undo,
        }))
    }
}

fn explain(setting: &str, undo: &str) -> impl FnOnce(Error) -> Error {
    move |cause| Error::setting(format!("{setting}: {cause}\nTo act on this host, {undo}."))
}

/// A script that was written for Docker may name its server in Docker's variables. A socket of this
/// host is no reason to doubt: that is how Docker's tools find our API.
fn refuse_settings_of_docker() -> Result<(), Error> {
    let (setting, ours) = match (variable("DOCKER_HOST"), variable("DOCKER_CONTEXT")) {
        (Some(host), _) if !host.starts_with("unix://") => {
            (format!("DOCKER_HOST={host}"), "MINI_HOST")
        }
        (None, Some(name)) if name != DEFAULT => (format!("DOCKER_CONTEXT={name}"), "MINI_CONTEXT"),
        _ => return Ok(()),
    };
    Err(Error::setting(format!(
        "{setting} may mean another host, but minictl doesn't follow it; use {ours} for that\n\
         To act on this host, set MINI_CONTEXT=default."
    )))
}
