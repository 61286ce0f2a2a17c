//! What a driver sees: the truth about processes and disks, and what the product says.

use std::collections::BTreeSet;
use std::fmt;

use crate::file::Version;

/// The state of everything at one moment.
#[derive(Clone, Debug, Default)]
pub struct Observation {
    /// The workers.
    pub hosts: Vec<Host>,
    /// The services that the managers have.
    pub services: Vec<Service>,
    /// Every time since the start that a container has found the lock of its volume taken.
    pub overlaps: Vec<Overlap>,
    /// The product's list of problems, one line each.
    pub problems: Vec<String>,
    /// Whether images can't be pulled.
    pub is_registry_away: bool,
    /// The schemas of the stacks that have a migration.
    pub schemas: Vec<Schema>,
}

/// The schema of the data that a stack runs on, and the one that its code needs.
#[derive(Clone, Debug)]
pub struct Schema {
    /// The name of the stack.
    pub stack: String,
    /// The name of the volume.
    pub volume: String,
    /// The version of the last migration that the files have had; 0 for none.
    pub found: u32,
    /// The version of the code. It also works with later schemas.
    pub needed: u32,
}

/// A worker. `node1` is the manager, and runs no tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Node(u8);

/// A host, and what it has.
#[derive(Clone, Debug)]
pub struct Host {
    /// The name of the host.
    pub node: Node,
    /// Whether it can be reached.
    pub link: Link,
    /// The state of its disk.
    pub disk: Disk,
    /// Whether its clock is an hour or more off.
    pub has_wrong_clock: bool,
    /// What the managers say about it.
    pub membership: Membership,
    /// The numbers of its images.
    pub images: BTreeSet<u32>,
    /// The volumes and copies on its disk.
    pub copies: Vec<StoredCopy>,
    /// The containers that run on it.
    pub containers: Vec<Container>,
}

/// Whether a host can be reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Link {
    /// The host can be reached.
    Up,
    /// Its power is off.
    Off,
    /// It runs, but its network is gone.
    Cut,
}

/// The state of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disk {
    /// The disk works.
    Good,
    /// It has no room left.
    Full,
    /// It can only be read.
    ReadOnly,
}

/// What the managers say about a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Membership {
    /// It is ready, and takes tasks.
    Active,
    /// It is ready, and drained.
    Drained,
    /// It is a member that does not answer.
    Down,
    /// It has left, or was removed.
    Outside,
}

/// A directory with the files of a volume.
#[derive(Clone, Debug)]
pub struct StoredCopy {
    /// The name of the volume.
    pub volume: String,
    /// What it is for.
    pub role: Role,
    /// Its rows, in the order in which they were written.
    pub rows: Vec<Row>,
}

/// What a copy is for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Role {
    /// The copy is the live volume, which containers mount.
    Live,
    /// It follows the volume of another host.
    Replica,
    /// It is the snapshot with this name.
    Snapshot(String),
    /// The operation with this ID is about to make it the volume.
    Staged(String),
}

/// What a container appends to its volume after a line of the script.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Row {
    /// The number of the line.
    pub line: usize,
    /// The host of the container.
    pub node: Node,
}

/// A container, as it describes itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Container {
    /// What it belongs to.
    pub owner: Owner,
    /// The name of its service in the file.
    pub service: String,
    /// The version that it runs.
    pub version: Version,
    /// The volume that it writes to.
    pub mount: Option<Mount>,
}

/// What a container belongs to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Owner {
    /// The stack with this name.
    Stack(String),
    /// The project with this name, on the container's host.
    Project(String),
    /// It was started by hand.
    Person,
}

/// A volume in a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mount {
    /// The full name of the volume.
    pub volume: String,
    /// Whether sharing was asked for.
    pub is_shared: bool,
}

/// Two containers that had one volume of one host at the same time.
#[derive(Clone, Debug)]
pub struct Overlap {
    /// The one that had the lock.
    pub first: Container,
    /// The one that has found it taken.
    pub second: Container,
}

/// A service, as the managers have it.
#[derive(Clone, Debug)]
pub struct Service {
    /// What its tasks should be.
    pub template: Container,
    /// How many tasks it should have; none while it is stopped.
    pub replicas: u64,
    /// Whether its volume is listed with a schedule for backups.
    pub has_backups: bool,
    /// Whether it has a site whose visitors get errors.
    pub has_failing_site: bool,
    /// Whether each source, such as `why`, says that it has a problem.
    pub verdicts: Vec<(&'static str, bool)>,
}

impl Observation {
    /// Returns the state of a worker.
    pub fn host(&self, node: Node) -> &Host {
        let found = self.hosts.iter().find(|host| host.node == node);
        found.expect("every worker is observed")
    }

    /// Returns all running containers with their hosts.
    pub fn containers(&self) -> impl Iterator<Item = (&Host, &Container)> {
        let hosts = self.hosts.iter();
        hosts.flat_map(|host| host.containers.iter().map(move |found| (host, found)))
    }

    /// Returns the services that mount a volume.
    pub(crate) fn users(&self, volume: &str) -> impl Iterator<Item = &Service> {
        let services = self.services.iter();
        services.filter(move |service| service.template.volume() == Some(volume))
    }

    /// Whether nothing is wrong with any host, or with the registry.
    pub(crate) fn is_calm(&self) -> bool {
        !self.is_registry_away && self.hosts.iter().all(Host::is_well)
    }

    /// Whether the list of problems has this name.
    pub(crate) fn reports(&self, name: &str) -> bool {
        self.problems.iter().any(|line| line.contains(name))
    }
}

impl Node {
    /// All workers.
    pub const ALL: [Node; 3] = [Node(2), Node(3), Node(4)];

    /// Returns the worker with this host name.
    pub fn named(name: &str) -> Option<Node> {
        let node = Node(name.strip_prefix("node")?.parse().ok()?);
        Node::ALL.contains(&node).then_some(node)
    }

    /// Returns its position in [`Node::ALL`].
    pub fn index(self) -> usize {
        usize::from(self.0 - 2)
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node{}", self.0)
    }
}

impl Host {
    /// Whether it is a member of the cluster that answers.
    pub(crate) fn answers(&self) -> bool {
        self.link == Link::Up && matches!(self.membership, Membership::Active | Membership::Drained)
    }

    /// Whether it can take tasks and volumes.
    pub(crate) fn is_well(&self) -> bool {
        self.link == Link::Up && self.membership == Membership::Active && self.disk == Disk::Good
    }

    /// Returns the rows of its copies of a volume that have this role.
    pub(crate) fn rows(&self, volume: &str, role: &Role) -> impl Iterator<Item = &[Row]> {
        let copies = self.copies.iter();
        let found = copies.filter(move |copy| copy.volume == volume && copy.role == *role);
        found.map(|copy| copy.rows.as_slice())
    }

    /// Returns the rows of the volume that its containers would mount under this name.
    pub fn live(&self, volume: &str) -> Option<&[Row]> {
        self.rows(volume, &Role::Live).next()
    }
}

impl Owner {
    /// Returns the name of the stack or project.
    pub fn name(&self) -> &str {
        match self {
            Owner::Stack(name) | Owner::Project(name) => name,
            Owner::Person => "person",
        }
    }
}

impl Container {
    /// Describes a container that a person starts with `run -v`.
    pub fn by_hand(volume: &str) -> Container {
        Container {
            owner: Owner::Person,
            service: "shell".to_owned(),
            version: crate::File::default().version,
            mount: Some(Mount {
                volume: volume.to_owned(),
                is_shared: true,
            }),
        }
    }

    /// Reads what `Display` writes, such as `stack/shop/db/1/shop_data/owned`.
    pub fn parse(text: &str) -> Option<Container> {
        let parts: Vec<&str> = text.split('/').collect();
        let [kind, name, service, version, mount @ ..] = parts.as_slice() else {
            return None;
        };
        Some(Container {
            owner: match *kind {
                "stack" => Owner::Stack((*name).to_owned()),
                "project" => Owner::Project((*name).to_owned()),
                "hand" => Owner::Person,
                _ => return None,
            },
            service: (*service).to_owned(),
            version: Version::parse(version)?,
            mount: match mount {
                [] => None,
                [volume, sharing] => Some(Mount {
                    volume: (*volume).to_owned(),
                    is_shared: *sharing == "shared",
                }),
                _ => return None,
            },
        })
    }

    /// Returns the name of the volume that it writes to.
    pub fn volume(&self) -> Option<&str> {
        self.mount.as_ref().map(|mount| mount.volume.as_str())
    }

    /// Returns the full name of its service, such as `shop/db`.
    pub fn service_name(&self) -> String {
        format!("{}/{}", self.owner.name(), self.service)
    }

    /// Whether it is a task of the cluster.
    pub fn is_task(&self) -> bool {
        matches!(self.owner, Owner::Stack(_))
    }

    pub(crate) fn is_of_same_service(&self, other: &Container) -> bool {
        self.owner == other.owner && self.service == other.service
    }
}

impl fmt::Display for Container {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.owner {
            Owner::Stack(_) => "stack",
            Owner::Project(_) => "project",
            Owner::Person => "hand",
        };
        let name = self.owner.name();
        write!(f, "{kind}/{name}/{}/{}", self.service, self.version)?;
        if let Some(mount) = &self.mount {
            let sharing = if mount.is_shared { "shared" } else { "owned" };
            write!(f, "/{}/{sharing}", mount.volume)?;
        }
        Ok(())
    }
}
