//! The steps that a move shares with any deployment. They need the operator's files, credentials
//! and terminal, which may be on another machine.

use std::collections::{BTreeMap, BTreeSet};

use api::v1::DeployStackReply;
use compose::{Project, Request};
use engine::{Image, Reference};
use model::{Platform, ServiceSpec, StackSpec};
use safeguards::merge::Files;

use crate::error::Error;

/// The program that has asked for the move.
pub trait Frontend {
    /// Loads the project, and refuses what `up` would refuse about its files.
    fn load_project(&self) -> Result<(Request, Project), Error>;

    /// Loads the same files as a stack.
    fn load_stack(&self, request: Request) -> Result<LoadedStack, Error>;

    /// Returns the platforms of an image if its registry still has that version.
    fn find_in_registry(&self, name: &str, image: &Image) -> Result<Option<Vec<Platform>>, Error>;

    /// Builds or resolves the images that are not pinned yet.
    fn provide_images(&self, spec: &mut StackSpec, sources: &Project) -> Result<(), Error>;

    /// Pushes an image of this host to the cluster.
    fn push_image(&self, image: &Reference) -> Result<(), Error>;

    /// Sends files to the managers. Returns the stack with its relative bind mounts replaced.
    fn send_files(
        &self,
        stack: &LoadedStack,
        transfer: Transfer<'_>,
    ) -> Result<(StackSpec, Listings), Error>;

    /// Shows the progress of a deployment and its errors. Returns whether it has succeeded.
    fn follow(&self, reply: &DeployStackReply) -> bool;

    /// Shows the steps of the move, and the changes that the managers have planned.
    fn show_plan(&self, steps: &str, reply: &DeployStackReply) -> Result<(), Error>;

    /// Prints a result.
    fn print(&self, text: &str) -> Result<(), Error>;
}

/// The compose files, loaded as a stack.
pub struct LoadedStack {
    /// The request that names the files.
    pub request: Request,
    /// The stack, with the bind mounts that the files have.
    pub spec: StackSpec,
    /// The builds and the folder of its services.
    pub sources: Project,
}

/// Says which files are sent to the managers.
#[derive(Clone, Copy)]
pub enum Transfer<'a> {
    /// Nothing is sent.
    Plan,
    /// Only the files that no container writes to are sent.
    ReadOnly,
    /// The writable files are sent too.
    Data {
        /// The services whose read-only files were sent before.
        sent: &'a [ServiceSpec],
        /// The volumes whose files are only listed.
        except: &'a BTreeSet<String>,
    },
}

/// The files that were read for volumes, by the name of the volume.
pub type Listings = BTreeMap<String, Files>;
