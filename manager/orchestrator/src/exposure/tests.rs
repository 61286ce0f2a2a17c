use model::Secret;

use super::*;
use crate::plan::after;

const LONG: &str = "twenty-characters-or-more";

fn backups(password: &str) -> ClusterBackups {
    let mut backups = ClusterBackups::default();
    backups.policy.to = "/backups".to_owned();
    backups.secret.data = format!("RESTIC_PASSWORD={password}").into();
    backups
}

fn cluster(password: &str) -> Cluster {
    let mut cluster = Cluster {
        id: "c".to_owned(),
        backups: Some(Box::new(backups(password))),
        ..Cluster::default()
    };
    cluster.root.key_pem = "root".to_owned();
    cluster.tokens.manager = "digest-manager".to_owned();
    cluster
}

fn secret(content: &str) -> [Change; 1] {
    let mut secret = Secret {
        id: "s".to_owned(),
        ..Secret::default()
    };
    secret.spec.name = "keys".to_owned();
    secret.spec.data = content.to_owned().into();
    [Change::create(secret)]
}

#[test]
fn a_short_password_is_only_found_as_a_whole_value() {
    for (password, content, is_found) in [
        ("word", "word\n", true),
        (
            "word",
            "RESTIC_PASSWORD=word\r\n# RESTIC_PASSWORD=old",
            true,
        ),
        ("word", "export RESTIC_PASSWORD='word'", true),
        ("word", "RESTIC_PASSWORD=words", false),
        ("word", "RESTIC_PASSWORD=word\nRESTIC_PASSWORD=guess", false),
        ("word", "a\nword\nlist", false),
        (LONG, &format!("{{password: '{LONG}'}}"), true),
    ] {
        let view = after(&View::default(), &[Change::create(cluster(password))]);
        let checked = check_changes(&view, &secret(content));
        assert_eq!(checked.is_err(), is_found, "{content}");
    }
}

#[test]
fn keys_that_are_replaced_before_the_password_stay_exposed() {
    use KeyKind::{BackupPassword, ManagerToken, Root};
    let empty = View::default();
    let mut cluster = cluster(LONG);
    update(&after(&empty, &secret(LONG)), &mut cluster);

    cluster.root.key_pem = "second".to_owned();
    update(&empty, &mut cluster);
    assert_eq!(to_replace(&cluster), [BackupPassword, Root, ManagerToken]);

    cluster.backups = Some(Box::new(backups("new")));
    cluster.tokens.manager = "digest-early".to_owned();
    update(&empty, &mut cluster);
    assert_eq!(to_replace(&cluster), [Root, ManagerToken]);

    cluster.root.key_pem = "third".to_owned();
    cluster.tokens.manager = "other-early".to_owned();
    update(&empty, &mut cluster);
    assert_eq!(to_replace(&cluster), [ManagerToken]);
    let back = check_backups(&empty, &cluster, &backups(LONG));
    assert_eq!(back, Err(ExposureError::Known(BackupPassword)));

    cluster.tokens.manager = "other-new".to_owned();
    update(&empty, &mut cluster);
    assert_eq!(cluster.exposure, None);
}
