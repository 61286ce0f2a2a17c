//! `host` and `none`: network modes that are listed as networks, like Docker does.

/// A network mode that has a row in lists of networks.
#[derive(Debug)]
pub struct Predefined {
    /// The name of the network mode.
    pub name: &'static str,
    /// Docker's name for its driver.
    pub driver: &'static str,
    /// Made up, so that every row has one.
    pub id: &'static str,
}

/// Both predefined network modes, sorted by name.
pub const ALL: [Predefined; 2] = [
    Predefined {
        name: "host",
        driver: "host",
        id: "686f737400000000000000000000000000000000000000000000000000000000",
    },
    Predefined {
        name: "none",
        driver: "null",
        id: "6e6f6e6500000000000000000000000000000000000000000000000000000000",
    },
];

/// Finds one by its name, or by its ID in full or in the short form of lists.
pub fn find(name: &str) -> Option<&'static Predefined> {
    ALL.iter()
        .find(|network| [network.name, network.id, &network.id[..12]].contains(&name))
}
