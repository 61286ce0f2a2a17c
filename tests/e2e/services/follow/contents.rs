//! What runs is the last good commit, and a commit that changes nothing of it does nothing.

use super::on_server;

/// The operator's script is also the model of what must run, and of the data that must be there.
#[test]
fn after_random_commits_the_last_good_one_runs_and_no_data_is_lost() {
    let seed = std::env::var("MINI_TEST_SEED").unwrap_or_else(|_| "1".to_owned());
    on_server(&format!("RANDOM={seed}\n{}", include_str!("operator")));
}

#[test]
fn a_commit_removes_and_renames_services_but_replaces_no_data() {
    on_server(
        r#"
        write() { printf '%s\n' "$IDLE" "volumes: {$1}" services: "${@:2}" >compose.yaml; push next; }
        PORT='ports: ["8081:80"]'
        create_forge
        write 'data: , cache: ' "  old: {<<: *idle, $PORT}" '  db: {<<: *idle, volumes: [data:/db]}' '  cache: {<<: *idle, volumes: [cache:/cache]}'
        minictl follow add $HTTPS#main --interval 24h $ALLOW --allow port=8081
        minictl compose exec -T db sh -c 'echo rows >/db/table'

        write 'data: ' "  new: {<<: *idle, $PORT}" '  db: {<<: *idle, volumes: [data:/db]}'
        minictl follow now shop; eventually has_services shop 'db new'
        eventually prints 'no longer uses volume shop_cache' problems

        write 'rows: ' '  db: {<<: *idle, volumes: [rows:/db]}'
        refuses 'give the new volume `name: ${COMPOSE_PROJECT_NAME}_data`' minictl follow now shop
        write 'rows: ' '  database: {<<: *idle, volumes: [rows:/db]}'
        refuses 'would start with nothing at /db' minictl follow now shop; has_services shop 'db new'
        write 'rows: {name: "${COMPOSE_PROJECT_NAME}_data"}' '  database: {<<: *idle, volumes: [rows:/db]}'
        minictl follow now shop; prints rows minictl compose exec -T database cat /db/table

        write 'rows: ' '  database: {<<: *idle, volumes: [rows:/db]}'
        refuses 'follow now --ignore-warnings shop' minictl follow now shop
        minictl follow now --ignore-warnings shop; code 1 minictl compose exec -T database cat /db/table
        eventually prints 'no longer uses volume shop_data' problems
        prints 'no longer uses volume shop_cache' problems
        minictl volume rm --node node1 shop_cache; is_forgotten() { ! problems | grep shop_cache; }; eventually is_forgotten

        # One folder goes, and later another one comes.
        write '' '  wiki: {<<: *idle, volumes: [./wiki:/data]}'; minictl follow now shop
        write '' '  other: *idle'; minictl follow now shop
        write '' '  other: *idle' '  notes: {<<: *idle, volumes: [./notes:/data]}'; minictl follow now shop"#,
    );
}

#[test]
fn no_other_way_leads_to_an_empty_database() {
    on_server(
        r#"
        write() { printf '%s\n' "$IDLE" 'volumes: {data: , new: }' services: "$@" >compose.yaml; push next; }
        is_refused() { write "$@"; refuses 'to protect your data' minictl follow now shop; }
        READER='  reader: {<<: *idle, volumes: ["data:/db:ro"]}'
        ANONYMOUS='  files: {<<: *idle, build: .}'
        echo 'VOLUME /db' >>Dockerfile; create_forge
        write '  db: {<<: *idle, build: ., volumes: [data:/db]}' "$READER" "$ANONYMOUS"
        minictl follow add $HTTPS#main --interval 24h $ALLOW

        for mounts in 'volumes: [new:/db/]' 'volumes: [/db]' 'tmpfs: /db' 'volumes: []'; do
            is_refused "  db: {<<: *idle, build: ., $mounts}" "$READER" "$ANONYMOUS"
        done
        DB='  db: {<<: *idle, build: ., volumes: [data:/db]}'
        is_refused "$DB" '  renamed: {<<: *idle, build: .}'
        is_refused "$DB" '  files: {<<: *idle, build: ., volumes: [new:/db]}'

        minictl follow now --ignore-warnings shop
        eventually prints 'no longer uses volume shop_files.1.db' problems"#,
    );
}

#[test]
fn a_release_that_fails_while_nobody_watches_is_not_repeated() {
    on_server(
        r#"
        create_forge; push first; minictl follow add $HTTPS#main --interval 24h $ALLOW
        sed -i 's/httpd -f/httpd -p 81 -f/' compose.yaml; push deaf
        minictl follow now shop & asked=$!

        has_begun() { [ $(deployments) = 2 ]; }
        eventually has_begun; kill -9 $(pgrep --ns $$ --nslist net -f 'internal [d]eploy-branch')
        code 1 wait $asked; refuses 'push a fix' minictl follow now shop
        [ $(deployments) = 2 ]; prints first page"#,
    );
}

#[test]
fn a_commit_to_other_files_undoes_no_rollback() {
    on_server(
        r#"
        create_forge; mkdir -p shop blog apps/shop apps/blog
        for name in shop blog; do
            printf 'FROM %s\nCOPY apps/%s /srv\n' $IMAGE $name >$name/Dockerfile
            printf '%s\n' "$IDLE" "services: {web: {<<: *idle, build: {context: .., dockerfile: $name/Dockerfile}}}" >$name/compose.yaml
            echo one >apps/$name/page
        done
        echo '**/*.md' >.dockerignore; ln -s ../common.env shop/.env; echo A=1 >common.env
        git update-index --add --cacheinfo 160000,$(printf '1%.0s' {1..40}),theme; mkdir theme; push top
        shows() { prints $2 minictl compose -p $1 exec -T web cat /srv/page; }

        minictl follow add $SSH#main:shop --interval 24h $ALLOW; add_deploy_key; minictl follow now shop
        minictl follow add $SSH#main:blog --interval 24h $ALLOW; shows blog one
        [ $(ls $MINI_DATA_ROOT/follow/clones | wc -l) = 1 ]

        echo two >apps/shop/page; push top; minictl follow now shop; shows shop two
        minictl compose -p shop rollback; shows shop one
        echo two >apps/blog/page; push top; minictl follow now blog; shows blog two
        echo notes >apps/shop/NOTES.md; touch shop/unread; push readme
        minictl follow now shop; shows shop one; prints 'rolled back by hand' status

        # A broken commit is reverted.
        echo '  wrong' >>shop/compose.yaml; push top; code 1 minictl follow now shop
        git checkout HEAD~ shop/compose.yaml; ln -s page apps/blog/link; push top
        minictl follow now shop; shows shop one; eventually minictl doctor

        # The link leads to a file that it reads.
        echo A=2 >common.env; push top; minictl follow now shop; shows shop two

        echo 'COPY theme /theme' >>shop/Dockerfile; push top
        refuses 'theme is a submodule' minictl follow now shop"#,
    );
}

#[test]
fn a_file_that_stands_in_for_another_is_never_deployed() {
    on_server(
        r#"
        create_forge; git lfs install --local; git lfs track '*.png'
        head -c 2000 /dev/urandom >logo.png; push first
        minictl follow add $HTTPS#main --interval 24h $ALLOW; prints first page
        cp Dockerfile compose.yaml ..
        is_refused() { push bad; refuses "$1" minictl follow now shop; prints first page; cp ../Dockerfile ../compose.yaml .; }

        echo 'COPY . /all' >>Dockerfile; is_refused 'logo.png is in Git LFS'
        echo '    volumes: [./logo.png:/srv/logo.png:ro]' >>compose.yaml; is_refused 'logo.png is in Git LFS'

        mkdir conf; echo 'password: swordfish' >conf/app.yaml
        sops encrypt --in-place --age "$(public_key)" conf/app.yaml
        echo '    volumes: [./conf:/conf:ro]' >>compose.yaml; is_refused 'conf/app.yaml is encrypted'
        printf '    configs: [app]\nconfigs: {app: {file: conf/app.yaml}}\n' >>compose.yaml; is_refused 'conf/app.yaml is encrypted'
                printf '    configs: [app]\n    secrets: [app]\nconfigs: {app: {file: conf/app.yaml}}\nsecrets: {app: {file: conf/app.yaml}}\n' >>compose.yaml
        is_refused 'is encrypted'
        echo '    volumes: [~/data:/data]' >>compose.yaml; is_refused '~'

        # An editor on Windows has saved a pointer, and a large file has its metadata at the end.
        git cat-file blob HEAD:logo.png | sed 's/$/\r/' >logo.jpg
        echo '    volumes: [./logo.jpg:/srv/logo.jpg:ro]' >>compose.yaml; is_refused 'logo.jpg is in Git LFS'; rm logo.jpg
        seq 60000 | sed 's/.*/key&_unencrypted: value/' >large.yaml; echo 'key: value' >>large.yaml
        sops encrypt --in-place --age "$(public_key)" large.yaml
        echo '    volumes: [./large.yaml:/large.yaml:ro]' >>compose.yaml; is_refused 'large.yaml is encrypted'; rm large.yaml

        # The advice works.
        echo 'COPY . /all' >>Dockerfile; echo '*.png' >.dockerignore
        printf '    secrets: [app]\nsecrets: {app: {file: conf/app.yaml}}\n' >>compose.yaml; push second
        minictl follow now shop; prints swordfish minictl compose exec -T web cat /run/secrets/app"#,
    );
}

#[test]
fn what_fails_before_it_changes_anything_is_tried_again() {
    on_server(
        r#"
        NAME=${IMAGE%/*}/app
        publish() { printf 'FROM %s\nENV RELEASE=%s' $IMAGE $1 | minictl build -q -t $NAME:$1 --push -; }
        write() { printf '%s\n' "$IDLE" "$1" >compose.yaml; push next; }
        create_forge; publish 1; write "services: {app: {<<: *idle, image: '$NAME:1'}}"
        minictl follow add $HTTPS#main --interval 24h $ALLOW --allow network=shared

        # The server itself has this image, which is no right to it.
        printf 'FROM %s\nENV RELEASE=root' $IMAGE | minictl build -q -t $NAME:2 -
        write "services: {app: {<<: *idle, image: '$NAME:2'}}"
        refuses 'will be tried again' minictl follow now shop; [ $(deployments) = 1 ]
        publish 2; eventually prints RELEASE=2 minictl compose exec -T app env; eventually minictl doctor

        write $'services: {app: {<<: *idle, networks: [shared]}}\nnetworks: {shared: {external: true}}'
        refuses 'will be tried again' minictl follow now shop
        minictl network create -d overlay shared; eventually prints deployed status

        # A release that has failed is not repeated.
        write "services: {app: {<<: *idle, command: 'false', restart: always}}"
        refuses 'push a fix' minictl follow now shop; count=$(deployments)
        refuses 'push a fix' minictl follow now shop; [ $(deployments) = $count ]
        minictl follow rm shop; minictl down; minictl network rm shared"#,
    );
}

#[test]
fn a_commit_to_any_file_that_the_compose_file_names_is_deployed() {
    on_server(
        r#"
        create_forge; mkdir app parts; echo one >app/note
        cat >app/compose.yaml <<END
include: [../parts/included.yaml]
services:
  extended: {extends: {file: ../parts/base.yaml, service: base}, volumes: ['\${PWD}:\${PWD}:ro'], working_dir: '\${PWD}'}
END
        printf '%s\n' "$IDLE" 'services: {included: {<<: *idle, environment: [V=1]}}' >parts/included.yaml
        printf '%s\n' "$IDLE" 'services: {base: {<<: *idle, environment: [V=1]}}' >parts/base.yaml
        deploy() { push next; minictl follow now shop; }
        inside() { minictl compose -p shop exec -T "$@"; }
        push first; minictl follow add $HTTPS#main:app --name shop --interval 24h $ALLOW

        sed -i s/V=1/V=2/ parts/included.yaml; deploy; prints V=2 inside included env
        sed -i s/V=1/V=3/ parts/base.yaml; deploy; prints V=3 inside extended env
        echo two >app/note; deploy; prints two inside extended cat note"#,
    );
}

#[test]
fn the_folders_of_a_repository_build_one_at_a_time_and_share_no_data_unawares() {
    on_server(
        r#"
        create_forge; mkdir shop blog
        for name in shop blog; do
            echo "FROM $IMAGE" >$name/Dockerfile
            printf '%s\n' "$IDLE" 'services: {web: {<<: *idle, build: .}}' >$name/compose.yaml
        done
        push first
        for name in shop blog; do minictl follow add $HTTPS#main:$name --interval 24h $ALLOW; done
        deploy() { push next; minictl follow now shop & minictl follow now blog; wait $!; }

        # Each build notes when it begins and ends. Sorted by time, their lines don't alternate.
        for name in shop blog; do
            echo "RUN for step in 1 2; do echo \$(cut -d' ' -f1 /proc/uptime) $name >>/times; sleep 1; done" >>$name/Dockerfile
        done
        deploy
        for name in shop blog; do minictl compose -p $name exec -T web cat /times; done >../times
        [ $(sort -n ../times | cut -d' ' -f2 | uniq | wc -l) = 2 ]

        mount_shared() { sed -i 's|build: \.|&, volumes: [../shared:/shared]|' $1/compose.yaml; push next; }
        mount_shared shop; minictl follow now shop
        mount_shared blog; refuses 'it is not shared' minictl follow now blog"#,
    );
}
