//! The problem of a cluster whose keys stacks or workers may know.

use diagnosis::{Advice, Kind, Problem, Subject};
use orchestrator::exposure::{self, KeyKind};
use store::View;

/// Returns the problem, with the advice for the key that has to be replaced next.
pub(super) fn check(view: &View) -> Option<Problem> {
    let cluster = view.cluster()?;
    let found = &cluster.exposure.as_ref()?.cause;
    let keys = exposure::to_replace(cluster);
    let advice = advice(*keys.first()?);

    let names: Vec<String> = keys.iter().map(ToString::to_string).collect();
    let cause = format!(
        "{found}, so these have to be replaced: {}",
        names.join(", ")
    );
    Some(Problem::new(Subject::Cluster, Kind::ExposedKey, cause).with_advice(advice))
}

fn advice(key: KeyKind) -> Advice {
    const NEXT: &str = "run {} next";
    match key {
        KeyKind::BackupPassword => Advice::text(
            "first run `minictl cluster backup --repo NEW-PLACE --secret-file NEW-FILE` with your --schedule and --keep; then delete the old `_cluster`, and change the secrets of your stacks",
        ),
        KeyKind::StoreKey => Advice::text(
            "create a bucket and an S3 key only for the cluster, and run `minictl cluster backup --repo NEW-PLACE --secret-file NEW-FILE` with your --schedule and --keep",
        ),
        KeyKind::Root => Advice::run(
            "remove any node that you don't know, and run {} next, which ends all deploy keys",
            "minictl cluster ca --rotate",
        ),
        KeyKind::ManagerToken => Advice::run(NEXT, "minictl cluster join-token --rotate manager"),
        KeyKind::WorkerToken => Advice::run(NEXT, "minictl cluster join-token --rotate worker"),
        KeyKind::UnlockKey => Advice::run(NEXT, "minictl cluster unlock-key --rotate"),
    }
}
