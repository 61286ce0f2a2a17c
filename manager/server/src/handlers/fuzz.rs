//! The target of `tests/fuzz` for requests to join.

use std::sync::LazyLock;

use api::v1::IssueRequest;
use identity::{JoinToken, NodeKey, Role, RootCa, peer};
use jiff::Timestamp;
use model::{Cluster, ClusterSpec, JoinTokens, NodeRole};
use prost::Message;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use store::View;

use super::authority::{admitted, issue_for};
use super::description;

/// More than managers store of a description, in bytes.
const TOO_MUCH: usize = 80 << 10;

/// Valid data that random inputs can't contain: a cluster, and a certificate request.
struct Known {
    now: Timestamp,
    cluster: Cluster,
    request_pem: String,
}

static KNOWN: LazyLock<Known> = LazyLock::new(|| {
    let now = Timestamp::from_second(1_800_000_000).expect("a time");
    let root = RootCa::generate("cluster1", now).expect("a root");
    let token = || JoinToken::generate([7; 32]).to_string();
    let key = NodeKey::generate().expect("a key");
    let cluster = Cluster {
        id: "cluster1".to_owned(),
        spec: ClusterSpec::standard(),
        root: model::RootCa {
            certificate_pem: root.certificate_pem().to_owned(),
            key_pem: root.key_pem(),
            ..model::RootCa::default()
        },
        tokens: JoinTokens {
            worker: token(),
            manager: token(),
        },
        ..Cluster::default()
    };
    Known {
        now,
        cluster,
        request_pem: key.request_pem().expect("a request"),
    }
});

/// Handles a request without a certificate. If the token or the certificate request is missing, a
/// valid one is added. Returns whether the host becomes a node, or the bytes are a token.
///
/// # Panics
/// If a token is parsed as another one, if a description is too large, or if a certificate doesn't
/// match the node.
pub fn join(data: &[u8]) -> bool {
    if let Ok(text) = std::str::from_utf8(data)
        && let Ok(token) = text.parse::<JoinToken>()
    {
        assert_eq!(token.to_string(), text.trim());
        return true;
    }
    let Ok(mut request) = IssueRequest::decode(data) else {
        return false;
    };
    let known = &*KNOWN;
    if request.token.is_empty() {
        request.token.clone_from(&known.cluster.tokens.worker);
    }
    if request.request_pem.is_empty() {
        request.request_pem.clone_from(&known.request_pem);
    }
    let Ok((node, _)) = admitted(&View::default(), &known.cluster, &request) else {
        return false;
    };
    let Ok(said) = description::check(node.description) else {
        return false;
    };
    assert!(said.encoded_len() < TOO_MUCH);
    assert!(!said.hostname.contains(char::is_control));

    let cluster = &known.cluster;
    let role = NodeRole::Worker;
    assert_eq!(node.spec.role(), role, "the manager's token is a secret");
    let Ok(issued) = issue_for(cluster, &request.request_pem, &node.id, role, known.now) else {
        return false;
    };
    let leaf = CertificateDer::from_pem_slice(issued.chain_pem.as_bytes()).expect("a certificate");
    let vouched = peer(&leaf).expect("a certificate of a node");
    assert_eq!(vouched.node_id, node.id);
    assert_eq!(vouched.cluster_id, cluster.id);
    assert_eq!(vouched.role, Role::Worker);
    true
}

#[cfg(test)]
mod tests {
    #[test]
    fn seeds_join() {
        let seeds = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/fuzz/seeds/join");
        for seed in std::fs::read_dir(seeds).expect("seeds") {
            let path = seed.expect("a seed").path();
            let data = std::fs::read(&path).expect("a seed");
            assert!(super::join(&data), "{}", path.display());
        }
    }
}
