//! What a cluster takes over from the host that it begins on, so that no certificate is ordered
//! again and no client has to trust another authority. Pure.

use model::SiteCertificate;
use model::site::Issuer;

use crate::store::State;

/// The changes to a store.
#[derive(Debug)]
pub struct Inherited {
    /// The issuer, which may be unchanged.
    pub issuer: Issuer,
    /// The certificates to create or to replace. Those that exist keep their `meta`.
    pub certificates: Vec<SiteCertificate>,
}

impl State {
    /// Takes from another store what this one lacks: the settings with the account, the internal
    /// authority, and the certificates that last longer than its own.
    pub fn inherit(&self, other: &Issuer, certificates: &[SiteCertificate]) -> Inherited {
        let own = &self.issuer;
        let is_unused = own.generation == 0 && own.account.is_empty();
        let issuer = Issuer {
            root: own.root.clone().or_else(|| other.root.clone()),
            ..(if is_unused { other } else { own }).clone()
        };
        let taken = certificates.iter().filter_map(|offered| {
            let known = self.certificate(&offered.id);
            let is_internal = offered.directory.is_empty();
            let is_wanted = offered.pair.is_some()
                && offered.ends_at > known.ends_at
                && (!is_internal || issuer.root == other.root);
            is_wanted.then(|| SiteCertificate {
                meta: known.meta,
                // Each store completes and cleans up its own work.
                order: known.order.clone(),
                record: known.record.clone(),
                ..offered.clone()
            })
        });
        Inherited {
            certificates: taken.collect(),
            issuer,
        }
    }
}

#[cfg(test)]
mod tests {
    use model::Timestamp;
    use model::site::KeyPair;

    use super::*;

    fn issuer(name: &str) -> Issuer {
        Issuer {
            account: name.to_owned(),
            root: Some(KeyPair {
                certificate_pem: name.to_owned(),
                ..KeyPair::default()
            }),
            ..Issuer::default()
        }
    }

    fn certificate(name: &str, directory: &str, ends_at: Timestamp) -> SiteCertificate {
        SiteCertificate {
            id: name.to_owned(),
            pair: Some(KeyPair::default()),
            directory: directory.to_owned(),
            ends_at,
            ..SiteCertificate::default()
        }
    }

    #[test]
    fn a_new_cluster_takes_everything_and_an_old_one_only_what_it_lacks() {
        let of_host = [
            certificate("a.org", "https://ca", Timestamp::from_millis(20)),
            certificate("b.org", "https://ca", Timestamp::from_millis(20)),
            certificate("c.localhost", "", Timestamp::from_millis(20)),
        ];
        let new = State::default().inherit(&issuer("host"), &of_host);
        assert_eq!(new.issuer, issuer("host"));
        assert_eq!(new.certificates, of_host);

        let renewed = certificate("a.org", "https://ca", Timestamp::from_millis(30));
        let old = State {
            issuer: issuer("cluster"),
            certificates: [("a.org".to_owned(), renewed.into())].into(),
            ..State::default()
        };
        let old = old.inherit(&issuer("host"), &of_host);
        assert_eq!(old.issuer, issuer("cluster"));
        assert_eq!(old.certificates, of_host[1..2]);
    }
}
