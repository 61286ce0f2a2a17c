//! Commands for another host, through a real sshd.

use tests::registry::{PASSWORD, Registry, USER};
use tests::sshd::Sshd;
use tests::wait;

/// Makes two tests of each function: for the complete program, and for the Linux build of the one
/// for macOS.
macro_rules! with_both_programs {
    ($($name:ident),*) => {
        mod complete { $(#[test] fn $name() { super::$name("minictl") })* }
        mod client { $(#[test] fn $name() { super::$name("minictl-client") })* }
    };
}

with_both_programs!(
    streams_signals_and_exit_codes_cross_the_connection,
    a_lost_connection_is_reported_and_stops_no_container,
    files_that_a_command_names_are_those_of_the_laptop,
    a_project_is_deployed_from_any_checkout,
    a_project_with_a_relative_bind_mount_is_refused,
    the_server_uses_the_logins_of_the_laptop_without_storing_them,
    the_dashboard_of_a_host_is_served_on_the_laptop,
    a_build_uses_the_ssh_agent_of_the_laptop
);

/// The start of a script in which `minictl` is this program.
fn installed(program: &str) -> String {
    format!("mkdir ~/bin; ln -s $(command -v {program}) ~/bin/minictl; PATH=~/bin:$PATH\n")
}

fn on_laptop(program: &str, script: &str) {
    let mut host = tests::host!();
    let image = host.busybox();
    Sshd::start(&host, "")
        .laptop(&format!("{}IMAGE={image}\n{script}", installed(program)))
        .wait_for(wait::timeout() * 4)
        .ok();
}

fn streams_signals_and_exit_codes_cross_the_connection(program: &str) {
    on_laptop(
        program,
        r#"
        code() { local status=0; "${@:2}" || status=$?; [ $status = $1 ]; }
        run='minictl run --rm --network none'
        code 7 $run $IMAGE sh -c 'echo out; echo err >&2; exit 7' >out 2>err
        [ "$(cat out)" = out ]; grep -qx err err
        code 125 $run --pull never nothing
        head -c 9M /dev/urandom >big; $run -i $IMAGE cat <big | cmp - big
        echo mine | { minictl ps; prints mine cat; }
        echo y | prints reclaimed minictl volume prune
        printf 'A=1\nB\n' >env; B=2 C=3 prints 123 $run --env-file env -eC $IMAGE sh -c 'echo $A$B$C'
        refuses 'relative path' $run -v ./out:/out $IMAGE true

        # A signal overtakes input that nobody reads.
        $run -i $IMAGE sh -c 'trap "exit 9" TERM; echo ready; sleep 600 & wait' </dev/zero >log &
        eventually grep ready log; kill $!; code 9 wait $!

        minictl run -d --name web --init --network none $IMAGE sleep 600
        for start in "$run -it $IMAGE" 'minictl exec -it web'; do
            rm -f screen
            { eventually grep '/ #' screen; echo 'stty size; sh -c "echo \$((6 * 7000)); exec sleep 600"'
              eventually grep 42000 screen; printf '\3'; eventually grep -Pzq '42000[^#]*#' screen; echo 'exit 5'; eventually grep ended screen; } |
                script -qc "stty rows 40 cols 132; $start sh; echo \$? \$(stty -a | grep -o .icanon) ended" /dev/null >screen
            prints '40 132' cat screen; prints '5 icanon ended' cat screen
        done
        minictl rm -f web"#,
    );
}

#[test]
fn the_server_gets_only_the_variables_that_a_command_uses() {
    on_laptop(
        "minictl",
        r#"
        # This ssh notes all that is sent.
        printf '#!/bin/bash\nexec %s "$@" < <(exec tee -a ~/sent 2>&-)' $(command -v ssh) >~/bin/ssh; chmod +x ~/bin/ssh; hash -r
        export USED=marked-used DB_PASSWORD=marked-unused
        printf 'FROM scratch\nARG DB_PASSWORD\nCOPY env /' >Dockerfile; echo DB_PASSWORD=other >env
        minictl run --rm --network none -e USED -e DB_PASSWORD_FILE=/x --env-file env $IMAGE true
        minictl build -q .
        [ "$(grep -ao 'marked-[a-z]*' ~/sent)" = marked-used ]"#,
    );
}

fn a_lost_connection_is_reported_and_stops_no_container(program: &str) {
    on_laptop(
        program,
        r#"
        minictl run --name db --network none $IMAGE sh -c 'trap exit HUP; trap "echo stopping; until rm /go; do sleep 0.1; done; exit" TERM; echo ready; sleep 600 & wait' >log 2>err &
        eventually grep ready log; disconnect
        wait $! && exit 1; grep 'was lost' err
        prints running minictl inspect -f '{{.State.Status}}' db

        minictl restart -t 600 db &
        eventually prints stopping minictl logs db; disconnect
        wait $! && exit 1
        minictl exec -d db touch /go
        eventually sh -c '[ $(minictl logs db | grep -c ready) = 2 ]'

        # More is sent than all buffers hold, so the server has begun to read.
        truncate -s 30M big; echo old >old; minictl exec db mkdir /in; minictl cp old db:/in/big
        { tar c big | head -c 20M || true; disconnect; } | refuses 'was lost' minictl cp - db:/in
        [ "$(minictl exec db ls -A /in)" = big ]; prints old minictl exec db cat /in/big
        tar c old | minictl cp - db:/in; prints old minictl exec db cat /in/old
        minictl rm -f db
        refuses 'connection to prod:1 has failed' minictl -H ssh://prod:1 ps"#,
    );
}

fn files_that_a_command_names_are_those_of_the_laptop(program: &str) {
    on_laptop(
        program,
        r#"
        minictl create --name box $IMAGE
        mkdir -p site/sub; echo 1 >site/sub/a; ln -s sub/a site/link; chmod 750 site/sub/a
        minictl cp site box:/tmp; minictl cp site/. box:/copy; minictl cp -L site/link box:/file
        minictl cp box:/tmp/site back; diff -r --no-dereference site back; prints 750 stat -c %a back/sub/a
        mkdir into; minictl cp box:/copy/. into; diff -r --no-dereference site into
        minictl cp box:/file .; prints 1 cat file
        refuses nothing minictl cp nothing box:/; refuses nothing minictl cp box:/nothing file; prints 1 cat file
        refuses 'no such' minictl export -o file nothing; prints 1 cat file
        long=$(printf 'a\n%0120d' 0); mkdir odd; echo 1 >"odd/$long"; ln "odd/$long" odd/same; mkfifo odd/pipe; chmod 0 odd/same odd
        tar c odd | minictl cp - box:/; setpriv --bounding-set=-all minictl cp box:/odd into
        prints '0 2 2' stat -c '%a %h %s' "into/odd/$long"; [ -p into/odd/pipe ]; prints d--------- ls -ld into/odd; rm -r odd into/odd
        minictl export -o box.tar box; minictl import box.tar flat; minictl save -o flat.tar flat
        minictl rmi flat; prints flat minictl load -i flat.tar; prints flat minictl load <flat.tar
        minictl rm box; [ -z "$(ls -A | grep '^\.')" ]

        echo private >site/ignored; echo private >token; echo site/ignored >.dockerignore
        printf '%s\n' "FROM $IMAGE AS a" 'ARG V' 'COPY site /out' 'RUN --mount=type=secret,id=token echo $V $(wc -c </run/secrets/token) >/out/v' 'FROM scratch' 'COPY --from=a /out /' >Dockerfile
        export V=2; build='minictl build --network none --build-arg V --secret id=token'
        $build -o out .; prints '2 8' cat out/v; [ ! -e out/ignored ]
        [ -z "$(find $SERVER_DATA -name ignored)" ]
        touch -r site/sub/a time; echo 3 >site/sub/a; touch -r time site/sub/a; rm site/link
        $build --load --iidfile id -o type=tar,dest=out.tar .; minictl image inspect $(cat id)
        prints 3 tar xOf out.tar sub/a; refuses link tar tf out.tar link"#,
    );
}

fn a_project_is_deployed_from_any_checkout(program: &str) {
    on_laptop(
        program,
        r#"
        cat >compose.yaml <<'END'
services:
  web:
    build: app
    command: sleep 600
    init: true
    environment: [FROM_SHELL, FROM_FILE]
    env_file: web.env
    secrets: [key]
    configs: [settings]
    volumes: ["data:/data"]
secrets: {key: {file: key}}
configs: {settings: {file: web.conf}}
volumes: {data: }
END
        mkdir app; printf "FROM $IMAGE\nCOPY code /" >app/Dockerfile
        echo a >app/code; echo b >web.conf; echo c >key; echo OWN=d >web.env; echo FROM_FILE=e >.env; export FROM_SHELL=f
        shown() { minictl compose exec web sh -c 'echo $(cat /code /settings /run/secrets/key) $OWN $FROM_FILE $FROM_SHELL $(cat /data/*)'; }
        minictl up -d; minictl compose exec web sh -c 'echo orders >/data/db'
        prints 'a b c d e f orders' shown; first=$(minictl compose ps -q)

        mkdir ~/ci; cp -r ~/shop ~/ci; cd ~/ci/shop
        minictl up -d --build; prints $first minictl compose ps -q
        echo B >web.conf; echo C >key; minictl up -d; prints 'a B C d e f orders' shown
        echo A >app/code; minictl up -d --build; prints 'A B C d e f orders' shown
        echo other >web.conf; prints other minictl compose run --rm web cat /settings; echo B >web.conf
        minictl compose restart; prints 'A B C d e f orders' shown; prints shop-web-1 minictl why
        minictl down -v"#,
    );
}

fn a_project_with_a_relative_bind_mount_is_refused(program: &str) {
    on_laptop(
        program,
        r#"
        mounts() { echo "services: {web: {image: '$IMAGE', init: true, command: sleep 600, volumes: ['$1:/data']}}" >compose.yaml; }
        mkdir data; mounts ./data
        for command in 'up -d' '--dry-run up' create 'run --rm web true'; do
            refuses 'only a stack gets a copy of it' minictl compose $command
        done
        for source in ../data '~/data' '$HOME/data'; do mounts "$source"; refuses /data minictl up -d; done
        [ -z "$(minictl ps -aq)" ]

        # An absolute path is one of the server.
        ssh prod "mkdir $SERVER_DATA/../files; echo served >$SERVER_DATA/../files/page"
        mounts $(dirname $SERVER_DATA)/files
        minictl up -d; prints served minictl compose exec web cat /data/page
        minictl down"#,
    );
}

fn the_server_uses_the_logins_of_the_laptop_without_storing_them(program: &str) {
    let mut host = tests::host!();
    let image = host.busybox();
    let _registry = Registry::start(host.namespaces(), &host.path("private"), 5001, Some(()));
    let script = format!("name=127.0.0.1:5001/app; minictl tag {image} $name; refuses denied minictl push $name
        minictl login -u {USER} -p '{PASSWORD}' 127.0.0.1:5001; minictl push $name; minictl pull $name");
    Sshd::start(&host, "")
        .laptop(&(installed(program) + &script))
        .wait()
        .ok();
    host.minictl("pull 127.0.0.1:5001/app").code(1);
}

fn the_dashboard_of_a_host_is_served_on_the_laptop(program: &str) {
    on_laptop(
        program,
        r#"
        export MINI_HOST=tester@prod
        minictl run -d --name web --init $IMAGE sleep 600
        prints web minictl ui

        minictl ui --web --listen 127.0.0.2:8700 >link &
        eventually grep 'http://127.0.0.2:8700/#token=' link
        prints '<title>' curl -sS http://127.0.0.2:8700/
        refuses 'listen on 127.0.0.2:8700' minictl ui --web --listen 127.0.0.2:8700
        kill $!; wait $!
        minictl rm -f web"#,
    );
}

fn a_build_uses_the_ssh_agent_of_the_laptop(program: &str) {
    on_laptop(
        program,
        r#"
        ssh-agent -D -a ~/agent >/dev/null & agent=$!
        ssh-keygen -q -t ed25519 -N '' -C only-on-the-laptop -f ~/key; SSH_AUTH_SOCK=~/agent eventually ssh-add ~/key
        cp $(command -v probe) .
        printf '%s\n' "FROM $IMAGE" 'RUN --mount=type=ssh,required --mount=source=probe,target=/probe /probe keys $SSH_AUTH_SOCK | grep only-on-the-laptop' >Dockerfile
        build='minictl build --no-cache --network none'
        refuses --ssh $build .
        refuses 'not set on your machine' $build --ssh default .
        SSH_AUTH_SOCK=~/agent $build --ssh default .
        $build --ssh default=$HOME/agent .
        echo 'services: {web: {build: {context: ., network: none, ssh: [default]}}}' | SSH_AUTH_SOCK=~/agent minictl compose -f - build --no-cache
        kill $agent; wait $agent || true"#,
    );
}

#[test]
fn a_login_with_sudo_acts_as_root_unless_it_is_told_not_to() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl(format!("create --name of-root {image}")).ok();
    let sshd = Sshd::start(&host, "");
    sshd.add_user("ubuntu", 61011, "ALL=(ALL) NOPASSWD: ALL");
    sshd.add_user("guest", 61012, "ALL=(ALL) ALL");
    let script = r#"
        prints of-root minictl -H ubuntu@prod ps -a
        refuses missing.deb minictl system install ubuntu@prod --package missing.deb
        refuses 'sudo -n true' minictl system install guest@prod --package missing.deb
        for ordinary in guest@prod 'ubuntu@prod?sudo=no'; do
            minictl -H $ordinary ps -a >list 2>&1 || true; grep of-root list && exit 1
            prints version minictl -H $ordinary version --format 'version'
        done
        minictl -H ubuntu@prod rm of-root"#;
    sshd.laptop(script).wait_for(wait::timeout() * 2).ok();
}

#[test]
fn servers_with_the_same_address_never_share_a_connection() {
    on_laptop(
        "minictl",
        r#"
        printf '%s\n' 'Host live' 'ProxyJump gate' 'Host staging' 'ProxyJump closed' 'Host closed' 'Port 1' \
            'Host tunnel' 'ProxyCommand ssh -F ~/config -W 127.0.0.1:22 $GATE' 'Host *' >~/config
        cat $(dirname $(command -v ssh))/client >>~/config
        printf '#!/bin/sh\nexec /usr/bin/ssh -F %s "$@"' ~/config >~/bin/ssh; chmod +x ~/bin/ssh; hash -r
        sed -i "s|~/config|$HOME/config|" ~/config

        minictl -H ssh://live ps; minictl -H ssh://live ps
        [ $(ls ~/mini-* | wc -l) = 1 ]
        refuses 'has failed' minictl -H ssh://staging ps
        GATE=gate minictl -H ssh://tunnel ps
        GATE=closed refuses 'has failed' minictl -H ssh://tunnel ps"#,
    );
}

#[test]
fn the_client_says_what_it_needs() {
    on_laptop(
        "minictl-client",
        r#"
        unset MINI_HOST
        for verb in ps 'node ls' 'cluster init'; do refuses 'minictl context use' minictl $verb; done
        refuses 'only on Linux' minictl lab up; refuses 'only over ssh' minictl -H /run/other.sock ps
        refuses 'no command "typo"' minictl typo; prints --detach minictl run --help
        refuses missing.deb minictl system install ssh://prod --package missing.deb
        minictl context create prod --endpoint ssh://prod; minictl context use prod
        echo 'services: {web: {image: $NAME}}' >compose.yaml; NAME=shop minictl compose config -o all; prints 'image: shop' cat all
        { eventually grep -F '[?1049h' screen; printf q; eventually grep ended screen; } |
            TERM=xterm script -qc 'stty rows 40 cols 132; minictl ui; echo $? ended' /dev/null >screen
        prints '0 ended' cat screen"#,
    );
}
