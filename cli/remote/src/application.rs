//! The application in the directory where a command was typed, for commands that take the name of
//! one of its services. Another host gets only these names, and none of the files.

use compose::Request;
use serde::{Deserialize, Serialize};

use crate::{Caller, Error, compose_files};

/// The names in the compose files of a directory.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ApplicationNames {
    /// The name of the project or the stack.
    pub name: String,
    /// The names of its services, in all profiles.
    pub services: Vec<String>,
}

/// Reads the default compose files; `None` if there are none.
pub(crate) fn read(caller: &Caller) -> Result<Option<ApplicationNames>, Error> {
    let found = compose_files::request(&[], &[], None, caller)?;
    if found.files.is_empty() {
        return Ok(None);
    }

    let request = Request {
        profiles: vec!["*".to_owned()],
        only_printed: true,
        only_outline: true,
        ..found
    };
    let (project, _) = compose::load_project(&request).map_err(|error| Error::of(&error))?;
    let services = project.services.into_iter().map(|service| service.name);
    Ok(Some(ApplicationNames {
        name: project.name,
        services: services.collect(),
    }))
}
