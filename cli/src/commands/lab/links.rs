//! The options of `minictl lab up` for the links of nodes.

use std::time::Duration;

use ::lab::{CITIES, Link};

use crate::failure::Failure;

/// The longest delay or jitter. The switch holds the frames in memory for so long.
const MAX_DELAY: Duration = Duration::from_secs(2);

/// The distances between the nodes.
#[derive(Debug, clap::Args)]
pub(super) struct LinkArgs {
    /// Start three nodes that are as far apart as Ashburn, Singapore and Falkenstein
    #[arg(long)]
    pub(super) cities: bool,
    /// Set the link of a node, or of all nodes: [NODE:]delay=50ms,jitter=2ms,loss=0.5%,mtu=1400
    ///
    /// A packet is delayed on the links of its sender and of its receiver, and lost on that of its
    /// sender. No ICMP message tells a node about the MTU.
    #[arg(long, value_name = "SETTINGS")]
    link: Vec<String>,
}

impl LinkArgs {
    /// Returns the links of a lab with this many nodes.
    pub(super) fn links(&self, count: usize) -> Result<Vec<Link>, Failure> {
        let mut links = vec![Link::default(); count];
        if self.cities {
            if count != CITIES.len() {
                return Err(Failure::new(format!(
                    "--cities needs 3 nodes, but --managers and --workers add up to {count}"
                )));
            }
            links = CITIES.map(|(_, link)| link).to_vec();
        }
        for option in &self.link {
            apply(option, &mut links)
                .map_err(|reason| Failure::new(format!("--link {option}: {reason}")))?;
        }
        Ok(links)
    }
}

fn apply(option: &str, links: &mut [Link]) -> Result<(), Failure> {
    let (chosen, settings) = match option.split_once(':') {
        None => (links, option),
        Some((node, settings)) => {
            let count = links.len();
            let index = (0..count)
                .find(|index| node == format!("node{}", index + 1))
                .ok_or_else(|| format!("no such node: {node}; use node1 to node{count}"))?;
            (&mut links[index..=index], settings)
        }
    };
    for link in chosen {
        for setting in settings.split(',') {
            set(link, setting)?;
        }
    }
    Ok(())
}

fn set(link: &mut Link, setting: &str) -> Result<(), Failure> {
    let (key, value) = setting.split_once('=').unwrap_or((setting, ""));
    let invalid = |hint: &str| format!("{value:?} is not a valid {key}: use {hint}");
    let duration = || {
        let duration = spec::duration::parse(value)
            .ok()
            .filter(|duration| *duration <= MAX_DELAY);
        duration.ok_or_else(|| invalid("a duration from 0ms to 2s"))
    };
    match key {
        "delay" => link.delay = duration()?,
        "jitter" => link.jitter = duration()?,
        "loss" => {
            let percent = value.strip_suffix('%').and_then(|text| text.parse().ok());
            let percent = percent.filter(|percent: &f64| (0.0..=100.0).contains(percent));
            link.loss = percent.ok_or_else(|| invalid("0% to 100%"))? / 100.0;
        }
        "mtu" => {
            let mtu = value.parse().ok().filter(|mtu| (576..=1500).contains(mtu));
            link.mtu = Some(mtu.ok_or_else(|| invalid("576 to 1500"))?);
        }
        _ => {
            return Err(Failure::new(format!(
                "unknown setting {key:?}: use delay, jitter, loss or mtu"
            )));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn links(cities: bool, options: &[&str]) -> Result<Vec<String>, String> {
        let link = options.iter().map(|&option| option.to_owned()).collect();
        let links = LinkArgs { cities, link }.links(3);
        let links = links.map_err(Failure::into_message)?;
        Ok(links.iter().map(Link::to_string).collect())
    }

    #[test]
    fn later_settings_are_added_to_earlier_ones() {
        assert_eq!(
            links(true, &["loss=0.5%", "node2:mtu=1400,jitter=0ms"]).unwrap(),
            [
                "delay=40ms,jitter=1ms,loss=0.5%",
                "delay=70ms,loss=0.5%,mtu=1400",
                "delay=10ms,jitter=1ms,loss=0.5%"
            ]
        );
    }

    #[test]
    fn wrong_settings_are_named() {
        for (option, expected) in [
            ("node4:delay=1ms", "use node1 to node3"),
            ("delay=1h", "not a valid delay"),
            ("loss=0.5", "0% to 100%"),
            ("mtu=9000", "576 to 1500"),
            ("rate=1", "unknown setting"),
        ] {
            let error = links(false, &[option]).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
