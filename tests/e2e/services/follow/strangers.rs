//! What the authors of a commit and the Git server can do to the host that follows them.

use super::{in_cluster, on_server};

/// Follows the site as a stack. `try` pushes the changes as one commit, keeps the output of its
/// deployment in `../log`, and undoes the changes.
const FOLLOWED: &str = r#"
    create_forge; push first; good=$(git rev-parse HEAD); tries=0
    minictl follow add $SSH#main --interval 24h $ALLOW; add_deploy_key; minictl follow now shop
    try() {
        push try-$((++tries)); local status=0; minictl follow now shop >../log 2>&1 || status=$?
        cat ../log; git reset -q --hard $good; return $status
    }
    is_refused() { code 1 try; grep -e "$1" ../log; }
    build() { sed -i "s|build: \.|build: {$1}|" compose.yaml; }
"#;

fn as_followed_stack(script: &str) {
    in_cluster(&format!("{FOLLOWED}{script}"));
}

/// A commit may fail or succeed, but neither its log nor its task may have a marked file. These are
/// one that all users may read, and the follower's own key.
#[test]
fn a_pusher_finds_no_marked_secret_by_any_path() {
    as_followed_stack(
        r#"
        mkdir ../marked; marked=$(realpath ../marked); chmod 755 .. $marked
        echo MARK=marked-file >$marked/file; echo "services: {x: {image: marked-file}}" >$marked/compose.yaml
        printf "FROM $IMAGE\nRUN echo marked-file >/srv\n" >$marked/Dockerfile
        finds_nothing() {
            try || true
            minictl compose -p shop exec web sh -c 'env; cat /run/secrets/* /found /found/* /srv/*' >>../log 2>&1 || true
            minictl service inspect shop/web >>../log
            grep -q try- ../log || grep -q first ../log; code 1 grep -e marked-file -e 'PRIVATE KEY' ../log
        }
        secret() { printf "    secrets: [x]\nsecrets: {x: {file: $1}}\n" >>compose.yaml; }

        echo HOME=${marked#/} >.env; secret '~/file'; finds_nothing
        key=$(ls $MINI_RUN_ROOT/follow/*/shop/key); folder=${key%/key}
        echo HOME=${folder#/} >.env; secret '~/key'; finds_nothing
        secret $key; finds_nothing
        for place in $marked /proc/self/root$marked ../../../../../../../../../../../../..$marked; do
            ln -s $place link; secret link/file; finds_nothing
            ln -s $place/file .env; echo '    environment: ["FOUND=${MARK:-}"]' >>compose.yaml; finds_nothing
            ln -s $place link; echo '    volumes: [./link:/found:ro]' >>compose.yaml; finds_nothing
            ln -s $place link; build 'context: link'; finds_nothing
        done

        ln -s $marked link; echo '    env_file: link/file' >>compose.yaml; finds_nothing
        ln -s $marked link; echo '    label_file: link/file' >>compose.yaml; finds_nothing
        ln -s $marked link; echo 'include: [link/compose.yaml]' >>compose.yaml; finds_nothing
        echo "  other: {extends: {file: $marked/compose.yaml, service: x}}" >>compose.yaml; finds_nothing
        echo COMPOSE_FILE=$marked/compose.yaml >.env; finds_nothing
        printf "    configs: [{source: x, target: /found}]\nconfigs: {x: {file: $marked/file}}\n" >>compose.yaml; finds_nothing
        ln -s $marked link; build 'dockerfile: link/Dockerfile'; finds_nothing
        ln -s $marked link; echo 'COPY link/file /found' >>Dockerfile; finds_nothing
        build "additional_contexts: {x: $marked}"; echo 'COPY --from=x file /found' >>Dockerfile; finds_nothing
        build 'secrets: [x]'; echo "secrets: {x: {file: $marked/file}}" >>compose.yaml
        echo 'RUN --mount=type=secret,id=x cp /run/secrets/x /found' >>Dockerfile; finds_nothing

        # Its own files arrive in each of these ways, and belong to root.
        mkdir own; echo MARK=own-file >own/file; ln -s own link
        build 'secrets: [x], additional_contexts: {x: link}'
        printf 'COPY --from=x file /copied\nRUN --mount=type=secret,id=x cp /run/secrets/x /built\n' >>Dockerfile
        printf '    env_file: link/file\n    volumes: [./link:/found:ro]\n' >>compose.yaml; secret link/file; try
        minictl compose -p shop exec web sh -c 'env; cat /copied /built /found/file /run/secrets/x' >../log
        [ $(grep -c own-file ../log) = 5 ]
        [ "$(minictl compose -p shop exec web stat -c %u /copied /found/file | xargs)" = '0 0' ]"#,
    );
}

/// The forge is frozen while `git` waits for it, and a build step holds the reader. So these
/// processes can be looked at as the kernel sees them.
#[test]
fn the_programs_that_read_a_commit_have_nothing_else() {
    on_server(
        r#"
        create_forge; push first; without_login=https://$ADDRESS:3000/me/shop.git
        echo swordfish | minictl follow add https://me@$ADDRESS:3000/me/shop.git#main --password-stdin --interval 24h $ALLOW
        has_no_rights() {
            grep -P '^Uid:(\t65527){4}$' /proc/$1/status; grep -P '^CapBnd:\t0+$' /proc/$1/status
            grep -P '^Seccomp:\t2$' /proc/$1/status; grep -P '^Max data size +\d+ ' /proc/$1/limits
            code 1 grep -aE 'MINI_|swordfish' /proc/$1/environ
            for path in /proc/self /etc/shadow /root $MINI_DATA_ROOT/cluster; do [ ! -e /proc/$1/root$path ]; done
        }

        kill -STOP $forge; minictl follow now shop & check=$!
        eventually pgrep -f git-remote-http; helper=$(pgrep -nf git-remote-http); has_no_rights $helper
        reaches() { nsenter -t $helper -n bash -c "exec 3<>/dev/tcp/$1"; }
        reaches $ADDRESS/3000
        for other in $ADDRESS/2222 $ADDRESS/2377 127.0.0.1/5000 10.66.0.1/22; do code 1 reaches $other; done
        ps -eww -o args >../commands; code 1 grep swordfish ../commands
        kill -CONT $forge; wait $check

        echo 'RUN sleep 86400' >>Dockerfile; push second; minictl follow now shop & check=$!
        eventually pgrep -xf 'sleep 86400'; reader=$(pgrep -f 'internal read-commi[t]'); has_no_rights $reader
        [ "$(ls -A /proc/$reader/root)" = checkout ]; code 1 touch /proc/$reader/root/checkout/shop/new
        pkill -KILL -xf 'sleep 86400'; code 1 wait $check; eventually code 1 pgrep -u 65527

        # The password is kept, so a new setting needs no secret.
        git checkout HEAD~ Dockerfile; push third; minictl follow add $without_login#main --interval 23h $ALLOW; prints third page"#,
    );
}

#[test]
fn a_huge_commit_fails_and_leaves_the_leader_its_room() {
    in_cluster(&format!(
        r#"
        space=$MINI_DATA_ROOT/follow; mkdir -p $space; mount -t tmpfs -o size=64m none $space
        {FOLLOWED}
        # Git sends these copies as one small object, and writes them as sparse files.
        head -c 1M /dev/zero >zeros; for number in $(seq 48); do cp zeros zeros-$number; done
        is_refused 'half of the free disk'; [ $(du -sm $space | cut -f1) -lt 2 ]
        prints failed status; prints first page

        # Each line doubles the text.
        {{ echo A0=12345678; for number in $(seq 34); do echo "A$number=\$A$((number - 1))\$A$((number - 1))"; done; }} >.env
        is_refused 'loading the compose files needs more than'
        {{ echo ENV A=12345678; for number in $(seq 30); do echo 'ENV A=$A$A'; done; }} >>Dockerfile
        is_refused 'make its Dockerfiles simpler'

        # No file system has such a long name.
        echo long >index.html; git add index.html

        git update-index --add --cacheinfo 100644,$(git rev-parse HEAD:index.html),$(printf %0300d 1)
        git commit -qm long; git push -qf origin main; git read-tree $good; git reset -q --hard $good
        refuses "can't check this commit out" minictl follow now shop; prints failed status

        try; minictl follow rm shop; umount $space"#
    ));
}

#[test]
fn nothing_is_done_for_a_commit_that_is_refused() {
    as_followed_stack(
        r#"
        printf "services: {api: {image: $IMAGE, command: sleep 9999, init: true}}" >../eu.yaml
        minictl stack up -d -c ../eu.yaml shop-eu
        refuses 'choose another name' minictl key create --stack shop-eu follower.shop
        touch ../ready; python3 -m http.server -d .. -b 127.0.0.1 5001 2>../requests & eventually curl 127.0.0.1:5001/ready
        names() { minictl image ls --format '{{.Repository}}' | grep shop | sort -u; }
        before=$(names)
        is_not_built() { echo 'RUN echo it has run' >>Dockerfile; is_refused "$1"; code 1 grep -e 'has run' -e Building -e Sent ../log; }

        echo '  eu-api: {build: .}' >>compose.yaml; is_not_built push=cluster.local/shop-eu-api
        echo '  other: {image: 127.0.0.1:5001/other}' >>compose.yaml; is_not_built registry=127.0.0.1:5001
        printf '    privileged: true\n    volumes: [./index.html:/page:ro]\n' >>compose.yaml; is_not_built option=privileged
        build 'ulimits: {rtprio: 0}'; is_not_built option=ulimits
        build 'network: shop_other'; is_not_built network=shop_other
        build 'cache_from: [127.0.0.1:5001/cache]'; is_not_built cache_from
        build 'context: "http://127.0.0.1:5001/context.tar"'; is_not_built 'not in its repository'
        echo 'COPY --from=127.0.0.1:5001/other / /' >>Dockerfile; is_refused registry=127.0.0.1:5001
        echo 'COPY --from=0.0.0.0:5001/other / /' >>Dockerfile; is_refused registry=0.0.0.0:5001
        echo 'COPY --from=cluster.local/shop-eu-api / /' >>Dockerfile; is_refused 'only in the cluster'
        echo 'ADD http://127.0.0.1:5001/file /' >>Dockerfile; is_refused 'from a URL'

        [ "$(names)" = "$before" ]; code 1 grep -v /ready ../requests; prints first page"#,
    );
}

#[test]
fn a_build_obeys_the_quotas_of_its_stack() {
    as_followed_stack(
        r#"
        echo '      resources: {limits: {memory: 32m, cpus: 0.5}}' >>compose.yaml; push limited; good=$(git rev-parse HEAD)
        minictl follow add $SSH#main --interval 24h $ALLOW --quota memory=64m --quota cpus=1

        echo 'RUN dd if=/dev/zero of=/dev/null bs=200M count=1' >>Dockerfile; is_refused 'quota memory'

        echo 'RUN cd /sys/fs/cgroup; cat pids.max cpu.max pids/pids.max cpu*/cpu.cfs_quota_us >/limits || true' >>Dockerfile; try
        prints '4096 100000' sh -c 'minictl compose -p shop exec web cat /limits | xargs'

        # The limits are those of the whole build, so its stages take turns.
        step='RUN --mount=type=cache,target=/turn mkdir /turn/mine && sleep 1 && rmdir /turn/mine && echo'
        printf "FROM $IMAGE AS a\n$step >/a\nFROM $IMAGE AS b\n$step >/b\n$(cat Dockerfile)\nCOPY --from=a /a /\nCOPY --from=b /b /\n" >../staged
        cp ../staged Dockerfile; try"#,
    );
}

/// The name `base` is given to another image while the service after it is built.
#[test]
fn a_project_runs_the_images_that_it_has_built() {
    in_cluster(
        r#"
        echo mine >index.html; echo 'FROM base' >Dockerfile.app
        printf "FROM $IMAGE\nRUN sleep 86400 || true\n" >Dockerfile.slow
        service='init: true, command: sleep 9999'
        cat >compose.yaml <<END
services:
  base: {image: base, build: ., $service}
  slow: {build: {dockerfile: Dockerfile.slow}, depends_on: [base], $service}
  app: {image: shop, build: {dockerfile: Dockerfile.app}, depends_on: [slow], $service}
  worker: {image: shop, depends_on: [app], $service}
END
        minictl up -d --build --local & up=$!; eventually pgrep -xf 'sleep 86400'

        minictl tag $IMAGE base; pkill -KILL -xf 'sleep 86400'; wait $up
        for service in base app worker; do prints mine minictl compose exec $service cat /srv/index.html; done
        minictl image inspect shop; minictl down -t 0"#,
    );
}

#[test]
fn a_stack_runs_the_image_that_it_has_built() {
    in_cluster(
        r#"
        echo mine >index.html; printf "FROM cluster.local/shop-web\nRUN sleep 86400 || true\n" >Dockerfile.slow
        echo '  slow: {build: {dockerfile: Dockerfile.slow}, depends_on: [web], init: true, command: sleep 9999}' >>compose.yaml
        minictl stack up & up=$!; eventually pgrep -xf 'sleep 86400'

        minictl pull $IMAGE; minictl tag $IMAGE cluster.local/shop-web
        pkill -KILL -xf 'sleep 86400'; wait $up
        prints mine page; prints mine minictl compose exec slow cat /srv/index.html"#,
    );
}

#[test]
fn a_project_is_not_followed() {
    on_server(
        r#"
        create_forge; push first; minictl up -d --local
        refuses 'compose adopt' minictl follow add $HTTPS#main $ALLOW; [ -z "$(status)" ]
        minictl down"#,
    );
}

#[test]
fn a_server_keeps_its_host_key_and_a_build_controls_no_terminal() {
    as_followed_stack(
        r#"
        printf '%s\n' 'RUN printf "\033]0;title\007 visible"' >>Dockerfile; try
        minictl deployments -p shop --log >>../log; grep visible ../log; code 1 grep -P '\x1b|\x07' ../log

        stop_forge; rm $GITEA_WORK_DIR/host_key*; ssh-keygen -q -t ed25519 -N '' -f $GITEA_WORK_DIR/host_key; start_forge
        push second; refuses 'new-host-key' minictl follow add $SSH#main --interval 24h $ALLOW
        refuses 'new-host-key' minictl follow now shop
        minictl follow add $SSH#main --interval 24h $ALLOW --new-host-key; prints second page

        refuses 'is not encrypted' minictl follow add http://$ADDRESS:3000/me/other.git#main"#,
    );
}

#[test]
fn a_stack_follows_a_repository_on_its_host() {
    in_cluster(
        r#"
        create_forge; push first; git clone -q --bare . ../shop.git; chmod -R go= ../shop.git
        refuses 'readable by all users' minictl follow add $(realpath ../shop.git)#main --interval 24h $ALLOW
        chmod -R a+rX ../shop.git; minictl follow add $(realpath ../shop.git)#main --interval 24h $ALLOW
        prints first page"#,
    );
}
