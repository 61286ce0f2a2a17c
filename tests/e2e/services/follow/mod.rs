//! A server deploys the commits of a branch and the images of a tag.

mod contents;
mod previews;
mod strangers;
mod tags;
mod variables;
mod versions;

use tests::cluster_registry::BUSYBOX;
use tests::databases::set_up;
use tests::{Cluster, Host, Running, wait};

use crate::services::applications::shop_script;
use crate::services::kit::cluster;

const FUNCTIONS: &str = r#"
    page() { curl -fsS -H 'Host: shop.test' http://127.0.0.1:8080/; }
    status() { minictl follow ls --format '{{.Status}}'; }
    problems() { minictl doctor || true; }
    deployments() { minictl deployments --format '{{.Deployment}}' | grep -c '[0-9]'; }
    has_services() { [ "$(minictl compose -p $1 ps -a --services | sort | xargs)" = "$2" ]; }
    IDLE="x-idle: &idle {image: '$IMAGE', init: true, command: sleep 9999, deploy: {update_config: {monitor: 100ms}, rollback_config: {monitor: 100ms}}}"

"#;

/// What a stack needs beyond the rights of a deploy key.
const ALLOWANCES: &str =
    "--allow host=shop.test --allow port=8080/http --allow registry=127.0.0.1:5000";

/// Starts a script on `node1`, in the folder of a site. `$ALLOW` has the [`ALLOWANCES`].
fn start(cluster: &Cluster, script: &str) -> Running {
    let host = cluster.host();
    host.write_file("shop/compose.yaml", include_str!("site.yaml"));
    host.write_file(
        "shop/Dockerfile",
        format!("FROM {BUSYBOX}\nCOPY index.html /srv/\n"),
    );

    let script = format!(
        "PATH=$PATH:{}; IMAGE={BUSYBOX}; ALLOW='{ALLOWANCES}'\n{}{FUNCTIONS}{script}",
        set_up("delivery"),
        include_str!("forge"),
    );
    let mut command = cluster.command("node1", "sh");
    command.args(["-ec", &shop_script(cluster, &script)]);
    Running::start(command)
}

/// Waits until a script has succeeded.
fn finish(running: Running) {
    println!("{}", running.wait_for(wait::timeout() * 8).ok().stdout);
}

/// Starts a single manager whose daemon has `sops`, and trusts the certificate of the forge.
fn server() -> Option<Cluster> {
    let mut host = Host::start()?;
    let path = std::env::var("PATH").unwrap_or_default();
    host.set_env("PATH", format!("{path}:{}", set_up("delivery")));
    host.set_env(
        "GIT_SSL_CAINFO",
        host.path("forge/cert.pem").display().to_string(),
    );
    let mut cluster = Cluster::up_on(host, 1, 0, &[]);
    cluster.registry(&["node1"]);
    Some(cluster)
}

/// Runs a script on such a [`server`].
fn on_server(script: &str) {
    if let Some(cluster) = server() {
        finish(start(&cluster, script));
    }
}

/// Runs a script on the manager of a cluster that also has a worker.
fn in_cluster(script: &str) {
    if let Some(cluster) = cluster(1, 1) {
        finish(start(&cluster, script));
    }
}

/// With this interval, only `follow now` checks the branch.
#[testkit::settings(tier = ci)]
#[test]
fn a_stack_follows_a_private_repository() {
    in_cluster(
        r#"
        create_forge; push first
        prints 'read-only deploy key' minictl follow add $SSH#main --interval 24h $ALLOW
        refuses "can't read the repository" minictl follow now shop
        add_deploy_key; minictl follow now shop; prints first page
        [ -z "$(minictl outdated --format '{{.Service}}' 2>&1)" ]
        prints $(git rev-parse --short=7 HEAD) minictl deployments

        # A tag with the name of the branch is not the branch.
        git tag main; git push -q origin refs/tags/main; git tag -d main
        echo second >index.html; git commit -qam second; git push -q origin HEAD:refs/heads/main
        minictl follow now shop & minictl follow now shop; wait $!
        prints second page; [ $(deployments) = 2 ]
        git push -q origin :refs/tags/main

        minictl rollback; minictl follow now shop
        prints first page; prints 'rolled back by hand' status
        push rewritten --amend; minictl follow now shop; prints rewritten page

        echo 'RUN echo the compiler says no; false' >>Dockerfile; push broken
        refuses 'the compiler says no' minictl follow now shop
        refuses 'has failed' minictl follow now shop; prints rewritten page
        prints 'the compiler says no' minictl deployments -p shop --log; eventually prints 'deployments -p shop --log' problems
        git checkout HEAD~ Dockerfile; push fixed

        minictl follow pause shop; refuses 'follow resume' minictl follow now shop; prints rewritten page
        stop_forge; minictl follow resume shop
        refuses "can't read the repository" minictl follow now shop; prints "can't read" status
        start_forge; minictl follow now shop; prints fixed page; eventually minictl doctor

        touch README.md; push fixed; prints deployed minictl follow now shop
        minictl follow rm shop; [ -z "$(status)" ]; prints fixed page"#,
    );
}

/// The deployment of a commit has a deploy key, and reaches the manager without a port.
#[testkit::settings(tier = release)]
#[test]
fn a_closed_cluster_follows_a_repository() {
    let Some(mut cluster) = Cluster::unjoined_hosts(1) else {
        return;
    };
    cluster.registry(&["node1"]);
    let script = r#"
        create_forge; push first
        prints 'cluster of one node' with_stderr minictl follow add $SSH#main --interval 24h $ALLOW; add_deploy_key
        minictl follow now shop; prints first page; prints shop minictl stack ls
        [ -z "$(ss -Hltn sport = :2377)" ]"#;
    let running = start(&cluster, script);
    running.wait_for(wait::timeout() * 8).ok();
}

/// The repository's top has a compose file too. Each of these commits would destroy the site.
#[test]
fn a_commit_without_its_variables_or_its_file_is_refused() {
    in_cluster(
        r#"
        create_forge; mkdir app; cp Dockerfile app/; echo app >app/index.html; echo PASSWORD=kept >app/.env
        { cat compose.yaml; echo '    environment: ["PASSWORD=${PASSWORD}"]'; } >app/compose.yaml; push top
        minictl follow add $SSH#main:app --name shop --interval 24h $ALLOW; add_deploy_key; minictl follow now shop
        good=$(git rev-parse HEAD)
        is_refused() {
            push top; refuses "$1" minictl follow now shop; prints app page
            prints PASSWORD=kept minictl compose -p shop exec web env; git reset -q --hard $good
        }

        git rm -q app/.env; is_refused 'have none: PASSWORD'
        echo 'PASSWORD=${OTHER}' >app/.env; is_refused 'OTHER is not set'
        git rm -q app/.env; sed -i 's/=${PASSWORD}//' app/compose.yaml; is_refused 'have none: PASSWORD'
        git mv app/compose.yaml app/site.yaml; is_refused 'has no compose file'

        git rm -q app/.env; sed -i 's/PASSWORD}/PASSWORD:-}/' app/compose.yaml; push top; minictl follow now shop"#,
    );
}

#[test]
fn a_commit_is_built_also_if_its_service_has_an_image() {
    in_cluster(
        r#"
        create_forge; push first; minictl follow add $SSH#main --interval 24h $ALLOW; add_deploy_key
        minictl follow now shop

        echo "    image: $IMAGE" >>compose.yaml; push second
        minictl follow now shop; prints second page"#,
    );
}

#[test]
fn the_image_of_a_failed_commit_is_not_recommended() {
    on_server(
        r#"
        create_forge; push first; minictl follow add $HTTPS#main --interval 24h $ALLOW
        echo 'ENTRYPOINT ["false"]' >>Dockerfile; push second; code 1 minictl follow now shop

        minictl why web >../said || true
        grep 'deployments -p shop --log' ../said; code 1 grep 'minictl up' ../said"#,
    );
}

#[test]
fn a_password_for_https_is_shown_nowhere() {
    on_server(
        r#"
        create_forge; push first
        refuses 'password-stdin' minictl follow add https://$ADDRESS:3000/me/shop.git#main
        refuses 'no branch' minictl follow add $HTTPS#other; [ -z "$(status)" ]
        echo wrong | refuses 'refuses the password' minictl follow add ${HTTPS/:swordfish/}#main --password-stdin
        minictl follow add $HTTPS#main $ALLOW >../said 2>&1; prints first page
        grep 'use --password-stdin' ../said

        stop_forge; code 1 minictl follow now shop >>../said 2>&1
        { minictl follow ls --format json; minictl deployments -p shop --log; problems; } >>../said
        code 1 grep swordfish ../said"#,
    );
}

/// Nobody types anything on the server. The third push can't be built, the sixth ends at once, and
/// the eighth never listens.
#[test]
fn the_visitors_of_a_stack_see_none_of_three_broken_pushes() {
    in_cluster(
        r#"
        create_forge; push v0; cp Dockerfile compose.yaml ..
        minictl follow add $SSH#main --interval 1s $ALLOW; add_deploy_key
        eventually prints v0 page
        (set +x; while [ ! -e ../end ]; do page 2>&1 || true; sleep 0.05; done) >../visits & visitor=$!

        has_ended() { minictl follow ls --format '{{.Commit}} {{.Status}}' | grep -E "^$1 (deployed|failed)"; }
        for number in 1 2 3 4 5 6 7 8 9 10; do
            cp ../Dockerfile ../compose.yaml .
            case $number in
            3) echo 'RUN false' >>Dockerfile ;;
            6) sed -i 's/httpd -f/httpd --wrong/' compose.yaml ;;
            8) sed -i 's/httpd -f/httpd -p 81 -f/' compose.yaml ;;
            *) good=v$number ;;
            esac
            push v$number; commit=$(git rev-parse --short=7 HEAD)
            eventually has_ended $commit; has_ended $commit; [ $(page) = $good ]
            if [ $good = v$number ]; then eventually minictl doctor; else eventually prints $commit problems; fi
        done

        touch ../end; wait $visitor; sort ../visits | uniq -c
        code 1 grep -vxE 'v(0|1|2|4|5|7|9|10)' ../visits
        minictl follow rm shop"#,
    );
}

#[test]
fn a_follower_recovers_from_a_killed_check_and_from_a_full_disk() {
    on_server(
        r#"
        space=$MINI_DATA_ROOT/follow; mkdir -p $space; mount -t tmpfs -o size=4m none $space
        create_forge; push first; minictl follow add $HTTPS#main --interval 24h $ALLOW

        echo 'RUN sleep 3' >>Dockerfile; push second
        minictl follow now shop &
        eventually pgrep -xf 'sleep 3'; kill -9 $(pgrep -f 'internal [d]eploy-branch'); wait $! || true
        minictl follow now shop; prints second page

        head -c 200K /dev/urandom >large; push third; code 1 cat /dev/zero >$space/filler
        refuses 'make room' minictl follow now shop; prints second page
        rm $space/filler; minictl follow now shop; prints third page
        minictl follow rm shop; umount $space"#,
    );
}

#[test]
fn the_commit_of_a_stack_has_only_the_rights_of_a_deploy_key() {
    in_cluster(
        r#"
        create_forge; push first; cp Dockerfile compose.yaml ..
        minictl follow add $SSH#main --interval 24h $ALLOW; add_deploy_key; minictl follow now shop
        echo PASSWORD=of-the-server >../private; private=$(realpath ../private)
        is_refused() {
            push bad; code 1 minictl follow now shop 2>../log; grep -e "$1" ../log; code 1 grep of-the-server ../log
            prints first page; git rm -qr .; cp ../Dockerfile ../compose.yaml .
        }

        echo '    privileged: true' >>compose.yaml; is_refused privileged
        echo '    volumes: [/etc:/host]' >>compose.yaml; is_refused bind=/etc
        echo "    env_file: $private" >>compose.yaml; is_refused 'its repository'
        sed -i 's|build: \.|build: /etc|' compose.yaml; is_refused 'of the repository'
        sed -i 's|build: \.|build: {context: ., network: host}|' compose.yaml; echo 'RUN true' >>Dockerfile
        is_refused 'allow network=host'
        sed -i s/:5000/:5001/ Dockerfile; is_refused 'allow registry=127.0.0.1:5001'

        minictl run -d --name neighbour --init $IMAGE httpd -f
        address=$(minictl inspect -f '{{.NetworkSettings.IPAddress}}' neighbour)
        minictl run --rm $IMAGE ping -c1 $address
        echo "RUN ping -c1 -W1 $address" >>Dockerfile; is_refused '100% packet loss'
        minictl rm -f neighbour; code 1 grep mini-build <(minictl network ls)
        [ -z "$(minictl key ls -q)" ]"#,
    );
}

#[test]
fn a_stack_that_is_stuck_gives_way_to_the_next_commit() {
    in_cluster(
        r#"
        create_forge; push first
        minictl follow add $SSH#main --interval 1s $ALLOW; add_deploy_key; eventually prints first page

        echo '      placement: {constraints: [node.hostname == nowhere]}' >>compose.yaml; push stuck
        eventually prints 'no suitable node' minictl service ps --no-trunc shop/web
        git checkout HEAD~ compose.yaml; push fixed
        eventually prints fixed page; eventually prints deployed status"#,
    );
}

#[test]
fn a_new_leader_finishes_the_commit_of_a_lost_one() {
    let Some(cluster) = cluster(3, 0) else { return };
    let script = r#"
        create_forge; push first
        minictl follow add $SSH#main --interval 1s $ALLOW; add_deploy_key; eventually prints deployed status
        echo 'RUN sleep 5' >>Dockerfile; push second
        eventually prints deploying status; echo 'lose the leader'
        eventually prints deployed status; eventually prints second page"#;
    let running = start(&cluster, script);

    let asked = wait::within(wait::timeout() * 4, || {
        running.stdout().contains("lose the leader").then_some(())
    });
    assert!(asked.is_some(), "{}", running.wait());
    let leader = cluster.leader("node1");
    cluster.lab("kill", [leader.as_str()]).ok();
    let other = if leader == "node2" { "node3" } else { "node2" };
    cluster.eventually("another manager leads", || {
        (cluster.leader(other) != leader).then_some(())
    });
    cluster.lab("start", [leader.as_str()]).ok();

    running.wait_for(wait::timeout() * 4).ok();
}
