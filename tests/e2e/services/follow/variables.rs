//! The server holds the variables and the registry logins of an application.

use tests::registry::{PASSWORD, USER};

use super::{on_server, server, start};

#[testkit::settings(tier = release)]
#[test]
fn the_variables_of_the_server_reach_commits_and_deployments_by_hand() {
    on_server(
        r#"
        has() { prints "$1" minictl compose -p shop exec -T web env; }
        printf 'ARG MINI_COMMIT\nENV BUILT=$MINI_COMMIT\n' >>Dockerfile
        cat >>compose.yaml <<'END'
    env_file: .env
    environment: ["URL=db://${PASSWORD:?}", "BRANCH=${MINI_BRANCH:-none}"]
END
        echo .env >.gitignore; echo PASSWORD=of-the-laptop >.env; create_forge; push first
        refuses PASSWORD minictl follow add $HTTPS#main --interval 24h $ALLOW

        echo 'PASSWORD=a$b' | refuses 'single quotes' minictl env -p shop --from -
        printf "PASSWORD='a\$b'\nLOG=debug\n" | minictl env -p shop --from -
        has 'URL=db://a$b'; has LOG=debug; has BRANCH=main; has BUILT=$(git rev-parse HEAD)
        [ "$(minictl env -p shop | xargs)" = 'LOG PASSWORD' ]

        # A variable doesn't undo a rollback.
        push second; minictl follow now shop; minictl rollback
        minictl env -p shop PASSWORD=new --unset LOG; has URL=db://new; prints first page
        code 1 grep LOG= <(minictl compose exec -T web env)
        refuses 'no variable LOG' minictl env -p shop --unset LOG

        # They override the file of the caller, and a deploy key gets those of its stack only.
        minictl follow rm shop; minictl env PASSWORD=newer; has URL=db://newer
        (cd /; refuses 'needs its compose files' minictl env -p shop PASSWORD=lost)
        minictl env --no-deploy PASSWORD=newest; rm .env; minictl compose ps
        prints db://newest minictl compose config; minictl compose build
        key=$(minictl key create --stack shop ci); reader=$(minictl key create --stack shop --read-only reader)
        MINI_HOST= MINI_KEY=$key minictl up -d; has URL=db://newest
        MINI_HOST= MINI_KEY=$key minictl env PASSWORD=mine; has URL=db://mine
        minictl env -p blog TOKEN=hidden
        MINI_HOST= MINI_KEY=$key code 1 grep TOKEN <(MINI_HOST= MINI_KEY=$key minictl env -p blog 2>&1)
        MINI_HOST= MINI_KEY=$reader refuses read-only minictl env -p shop
        touch .env; PASSWORD=guess MINI_HOST= MINI_KEY=$reader refuses read-only minictl plan"#,
    );
}

#[test]
fn private_images_need_a_login_that_the_application_was_given() {
    let Some(cluster) = server() else { return };
    let storage = cluster.host().path("private");
    let _registry = cluster.registry_on("node1", &storage, 5001, Some(()));

    let script = format!(
        r#"
        PRIVATE=127.0.0.1:5001; export DOCKER_CONFIG=$PWD/../docker
        publish() {{ printf 'FROM %s\nENV RELEASE=%s' $IMAGE $2 | minictl build -q -t $PRIVATE/$1 --push -; }}
        add() {{ minictl follow add $HTTPS#main --interval 24h $ALLOW --allow registry=$PRIVATE "$@"; }}
        create_forge; refuses 'minictl login' add --login $PRIVATE
        echo '{PASSWORD}' | minictl login -u {USER} --password-stdin $PRIVATE
        publish base 1; publish worker 1

        echo "  worker: {{image: '$PRIVATE/worker', init: true, command: sleep 9999, pull_policy: every_1s}}" >>compose.yaml
        push first; refuses "add \`--login $PRIVATE\`" add
        sed -i "s|$IMAGE|$PRIVATE/base|" Dockerfile; push second; code 1 minictl follow now shop

        add --login $PRIVATE; prints second page
        publish worker 2; eventually prints RELEASE=2 minictl compose exec -T worker env

        # A new base image is reported, and deployed only on request.
        [ -z "$(minictl outdated --format '{{{{.Service}}}}')" ]; publish base 2
        prints 'base image: minictl follow now --force shop' minictl outdated
        prints 'newer base image' problems; prints RELEASE=1 minictl compose exec -T web env
        minictl follow now --force shop; prints RELEASE=2 minictl compose exec -T web env
        code 1 grep -i 'base image' <(minictl outdated; problems)"#
    );
    super::finish(start(&cluster, &script));
}
