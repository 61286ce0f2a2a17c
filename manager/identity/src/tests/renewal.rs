//! When a certificate is renewed.

use jiff::{SignedDuration, Timestamp};

use crate::{Credential, NodeKey, Role, RootCa, TrustBundle, Validity};

#[test]
fn certificates_are_renewed_between_half_and_four_fifths_of_their_life_and_within_a_week() {
    let now = Timestamp::UNIX_EPOCH + SignedDuration::from_hours(24 * 365);
    let root = RootCa::generate("cluster1", now).expect("a root");
    let table = [
        (60, 0.5, 0.8),
        (3600, 0.5, 0.8),
        (9 * 3600, 0.5, 0.8),
        (70 * 24 * 3600, 0.08, 0.1),
    ];
    for (life, earliest, latest) in table {
        let key = NodeKey::generate().expect("a key");
        let validity = Validity::from(now, SignedDuration::from_secs(life));
        let chain_pem = root
            .issue(
                &key.request_pem().expect("a request"),
                "node1",
                Role::Worker,
                "cluster1",
                validity,
            )
            .expect("granted");
        let bundle = TrustBundle::from_pem(root.certificate_pem()).expect("roots");
        let credential = Credential {
            key_pem: key.pem(),
            chain_pem,
            bundle,
        };
        let share = |unit: f64| {
            credential
                .renew_at(unit)
                .expect("a time")
                .duration_since(now)
                .as_secs_f64()
                / life as f64
        };
        for (unit, expected) in [
            (0.0, earliest),
            (1.0, latest),
            (-1.0, earliest),
            (7.0, latest),
            (f64::NAN, earliest),
        ] {
            assert!(
                (share(unit) - expected).abs() < 0.01,
                "{life} s, {unit}: {}",
                share(unit)
            );
        }
    }
}
