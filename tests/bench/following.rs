//! The cost of many followed folders, and of a preview with a copy of a database.

use tests::cluster_registry::BUSYBOX;
use tests::databases::{programs, version};
use tests::{Cluster, Host};

use crate::host::start_daemon;
use crate::measure::{Count, percentile};
use crate::row::Bound::AtMost;
use crate::row::{Bar, Row};
use crate::volumes::{Measure, SCALE, host, row};

pub(crate) const ROWS: [(&str, Measure); 2] = [("follow-folders", folders), ("preview", preview)];

const SHOP: &str = include_str!("../e2e/services/releases/shop.yaml");
const FOLDERS: Count = Count(100);
const COMMITS: Count = Count(9);
const COPIES: Count = Count(3);

const COMMIT: &str = "git add .; git -c user.name=me -c user.email=me@example.org commit -qm next";
const ALLOW: &str = "--interval 24h --allow registry=127.0.0.1:5000";

/// Only the first folder of a repository has a task, and the commits change that one.
fn folders() -> Vec<Row> {
    let mut cluster = Cluster::up_on(Host::start().expect("root"), 1, 0, &[]);
    cluster.registry(&["node1"]);
    let host = cluster.host();
    let run = |repository: &str, script: &str| {
        let directory = host.path(repository);
        cluster
            .sh("node1", &format!("cd {}; {script}", directory.display()))
            .ok()
    };

    for (repository, count) in [("one", 1), ("many", FOLDERS.get())] {
        for number in 0..count {
            let replicas = usize::from(number == 0);
            let file = format!(
                "services: {{web: {{image: '{BUSYBOX}', init: true, command: sleep 9999, env_file: app.env, deploy: {{replicas: {replicas}, update_config: {{monitor: 1ms}}}}}}}}"
            );
            host.write_file(
                &format!("{repository}/{repository}{number}/compose.yaml"),
                file,
            );
            host.write_file(&format!("{repository}/{repository}{number}/app.env"), "");
        }
        run(repository, &format!("git init -qb main; {COMMIT}"));
        for number in 0..count {
            run(
                repository,
                &format!("minictl follow add $PWD#main:{repository}{number} {ALLOW}"),
            );
        }
    }

    let mut one = Vec::new();
    let mut many = Vec::new();
    for round in 0..COMMITS.get() {
        for (repository, times) in [("one", &mut one), ("many", &mut many)] {
            run(
                repository,
                &format!("echo ROUND={round} >{repository}0/app.env; {COMMIT}"),
            );
            let checked = run(repository, &format!("minictl follow now {repository}0"));
            times.push(checked.took.as_secs_f64());
        }
    }

    // All other folders still have the first commit as their last deployment.
    let first = "$(git rev-list --max-parents=0 HEAD | cut -c1-7)";
    let listed = format!(
        "minictl follow ls --format '{{{{.Commit}}}} {{{{.Status}}}}' | grep -c \"{first} deployed\" || true"
    );
    run("many", &listed).prints(&(FOLDERS.get() - 1).to_string());

    vec![row(
        &format!("a commit to one of {FOLDERS} followed folders, from the check until it runs"),
        COMMITS,
        percentile(&mut many, 0.5),
        Some(("with one folder", percentile(&mut one, 0.5))),
        "s",
        Bar::limit(AtMost(2.0)),
    )]
}

/// The other side is the recipe for staging in `docs/guides/everyday.md`.
fn preview() -> Vec<Row> {
    let mut host = host();
    host.registry().push("databases", "1", &version("1"));
    let programs = programs();
    let file = SHOP.replace("$PROGRAMS", &programs).replace(
        "    ports: [{target: 80, published: 8080, mode: http}]",
        "    x-https: {host: '${SITE:-shop.localhost}', port: 80}",
    );
    host.write_file("shop/compose.yaml", file);
    let _disk = host.volumes_on("ext4", "16G");
    let _minid = start_daemon(&host);

    let run = |script: &str| host.script(&format!("cd shop; {script}")).ok();
    let (directory, _) = programs.split_once(':').expect("a mount");
    run(&format!(
        "git init -qb main; {COMMIT}; minictl up -d --wait; minictl compose exec db pgbench -iqs {SCALE}
        minictl follow add \"$PWD#preview/*\" {ALLOW} --allow bind-ro={directory} --domain localhost --data-from shop"
    ));

    let visit = |name: &str| format!("curl -fsSk https://{name}.localhost | grep v1");
    let mut ours = Vec::new();
    let mut by_hand = Vec::new();
    for _ in 0..COPIES.get() {
        let created = run(&format!(
            "git branch preview/a; minictl follow now shop-preview; {}",
            visit("a")
        ));
        ours.push(created.took.as_secs_f64());
        run("git branch -D preview/a; minictl follow now shop-preview");

        let created = run(&format!(
            "export SITE=staging.localhost; minictl up -d --wait -p staging; minictl down -p staging
            minictl volume restore --from shop_pgdata --only staging_pgdata
            minictl up -d --wait -p staging; {}",
            visit("staging")
        ));
        by_hand.push(created.took.as_secs_f64());
        run("minictl down -p staging --volumes");
    }

    run("minictl down --volumes");
    vec![row(
        "a preview with a copy of 1 GB of PostgreSQL, from the check until it answers",
        COPIES,
        percentile(&mut ours, 0.5),
        Some(("staging by hand", percentile(&mut by_hand, 0.5))),
        "s",
        Bar::limit(AtMost(1.5)),
    )]
}
