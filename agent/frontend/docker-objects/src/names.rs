//! Names and IDs of networks, secrets and configs. Docker's services refer to them by ID, ours by
//! name.

use model::{Config, FileKind, Network, Secret};

/// The objects that services refer to.
#[derive(Debug, Default)]
pub struct Names {
    /// All networks of the cluster.
    pub networks: Vec<Network>,
    /// The kind, ID and name of each secret and config.
    pub files: Vec<(FileKind, String, String)>,
}

impl Names {
    /// Keeps no content of secrets or configs.
    pub fn new(networks: Vec<Network>, secrets: Vec<Secret>, configs: Vec<Config>) -> Names {
        let secrets = secrets.into_iter();
        let secrets = secrets.map(|secret| (FileKind::Secret, secret.id, secret.spec.name));
        let configs = configs.into_iter();
        let configs = configs.map(|config| (FileKind::Config, config.id, config.spec.name));
        Names {
            networks,
            files: secrets.chain(configs).collect(),
        }
    }

    pub(crate) fn network(&self, name_or_id: &str) -> Option<&Network> {
        let mut networks = self.networks.iter();
        networks.find(|network| network.id == name_or_id || network.spec.name == name_or_id)
    }

    /// The ID and the name of a secret or config.
    pub(crate) fn file(&self, kind: FileKind, name_or_id: &str) -> Option<(&str, &str)> {
        let of_kind = self.files.iter().filter(|file| file.0 == kind);
        of_kind
            .map(|(_, id, name)| (id.as_str(), name.as_str()))
            .find(|(id, name)| *id == name_or_id || *name == name_or_id)
    }
}

/// An address with the prefix length of its network.
pub(crate) fn with_prefix(address: &str, network: &Network) -> String {
    let (_, length) = network.subnet.split_once('/').unwrap_or(("", "32"));
    format!("{address}/{length}")
}
