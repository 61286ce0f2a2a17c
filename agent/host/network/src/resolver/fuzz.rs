//! Checks queries from `tests/fuzz`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, Ipv6Addr};

use hickory_proto::op::Message;
use ipnet::Ipv4Net;

use super::answer::{Resolution, answer, pack, read_question};
use super::relay::{answers, server_failure};
use super::zone::Zone;

/// Answers a question as a client on a network of two endpoints. Returns whether it is answered
/// here, and not passed on.
///
/// # Panics
/// When an answer is longer than the client takes, can't be read, or is one to another question.
pub fn question(data: &[u8]) -> bool {
    let failure = server_failure(data);
    assert!(failure.len() <= 512, "{failure:?}");
    // The same bytes as the response of an upstream server.
    let _ = answers(data, data);
    let Some(question) = read_question(data) else {
        return false;
    };
    let Resolution::Answer(response) = answer(&question, &zone(), 1) else {
        return false;
    };
    let limit = usize::from(question.max_payload()).clamp(512, 4096);
    if let Some(bytes) = pack(&response, limit) {
        assert!(bytes.len() <= limit, "{} of {limit} bytes", bytes.len());
        let read = Message::from_vec(&bytes).expect("an answer can be read");
        assert_eq!(read.metadata.id, question.metadata.id);
        assert!(read.queries.len() <= 1, "{read:?}");
    }
    true
}

fn zone() -> Zone {
    let web = Ipv4Addr::new(10, 1, 0, 3);
    let other = Ipv4Addr::new(10, 1, 0, 4);
    let beside = Ipv6Addr::new(0xfd00, 1, 0, 0, 0, 0, 0x0a01, 3);
    let subnet = Ipv4Net::new(Ipv4Addr::new(10, 1, 0, 0), 24);
    Zone {
        names: BTreeMap::from([("web".to_owned(), BTreeSet::from([web, other]))]),
        addresses: BTreeMap::from([(web, "web1.red".to_owned())]),
        ipv6: BTreeMap::from([(web, beside)]),
        subnets: subnet.into_iter().collect(),
        way_out: true,
        ..Zone::default()
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn seeds_are_answered() {
        let seeds = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fuzz/seeds/dns");
        for seed in std::fs::read_dir(seeds).expect("seeds") {
            let path = seed.expect("a seed").path();
            let data = std::fs::read(&path).expect("a seed");
            assert!(super::question(&data), "{}", path.display());
        }
    }
}
