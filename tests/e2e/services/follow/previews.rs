//! Each branch that matches a pattern is an application of its own, for as long as it exists.

use super::on_server;

/// A shop whose file names things that only one application can have, and helpers for its branches.
const SHOP: &str = r#"
    cat >>compose.yaml <<END
    environment: ["TOKEN=\${TOKEN:-none}"]
  db:
    image: $IMAGE
    init: true
    command: sleep 9999
    container_name: the-database
    ports: ['5432:5432']
    volumes: [data:/data]
    deploy: {update_config: {monitor: 100ms}}
  mailer: {image: '$IMAGE', command: 'true', deploy: {mode: replicated-job}, x-schedule: '* * * * *'}
volumes: {data: {name: shop_rows}}
END
    create_forge; push production; minictl env -p shop TOKEN=of-production
    minictl follow add $HTTPS#main --interval 24h $ALLOW --allow port=5432 --allow name=the-database
    minictl compose exec -T db sh -c 'echo customers >/data/table'

    branch() { echo $2 >index.html; git add --all; git commit -qm $2; git push -qf origin HEAD:refs/heads/preview/$1; }
    add() { minictl follow add "$HTTPS#preview/*" --interval 24h --allow port=8080/http --allow registry=127.0.0.1:5000 "$@"; }
    page_of() { curl -fsS -H "Host: $1.preview.test" http://127.0.0.1:8080/; }
    in_preview() { minictl compose -p shop-preview-$1 exec -T "${@:2}"; }
"#;

#[test]
fn a_preview_has_nothing_of_production_and_goes_with_its_branch() {
    on_server(&format!(
        r#"{SHOP}
        branch hats hats; refuses 'add `--domain' add
        add --domain preview.test --max-previews 2; prints hats page_of hats; prints production page
        prints TOKEN=none in_preview hats web env; code 1 in_preview hats db cat /data/table
        code 1 grep '\* \*' <(minictl service inspect shop-preview-hats_mailer)
        minictl env -p shop-preview TOKEN=of-previews; prints TOKEN=of-previews in_preview hats web env

        branch shoes shoes; branch ties ties
        prints 'shop-preview-ties waits' with_stderr minictl follow now shop-preview; prints shoes page_of shoes

        # A server that doesn't answer has not said that the branches are gone.
        stop_forge; code 1 minictl follow now shop-preview; prints hats page_of hats; start_forge
        git push -q origin :preview/hats; minictl follow now shop-preview
        code 1 grep hats <(minictl stack ls; minictl volume ls; minictl volume snapshots; minictl follow ls)
        minictl follow now shop-preview; prints ties page_of ties
        prints customers minictl compose -p shop exec -T db cat /data/table"#
    ));
}

#[test]
fn a_preview_can_start_with_a_copy_of_the_data() {
    on_server(&format!(
        r#"{SHOP}
        branch hats hats
        prints 'can read all data of shop' with_stderr add --domain preview.test --data-from shop
        prints customers in_preview hats db cat /data/table

        in_preview hats db sh -c 'echo tests >/data/table'
        branch hats caps; minictl follow now shop-preview-hats; prints caps page_of hats
        prints tests in_preview hats db cat /data/table
        prints customers minictl compose -p shop exec -T db cat /data/table

        git push -q origin :preview/hats; minictl follow now shop-preview
        code 1 grep hats <(minictl volume ls; minictl volume snapshots; ls $MINI_DATA_ROOT/volumes)"#
    ));
}

#[test]
fn the_author_of_a_preview_gets_no_other_application_and_no_key() {
    on_server(&format!(
        r#"{SHOP}
        add --domain preview.test; cp compose.yaml ..
        is_refused() {{ branch bad next$RANDOM; refuses "$1" minictl follow now shop-preview; cp ../compose.yaml .; }}

        sed -i 's/{{name: shop_rows}}/{{name: shop_rows, external: true}}/' compose.yaml; is_refused volume=shop_rows
        echo PASSWORD=swordfish >secret.env; sops encrypt --in-place --age "$(public_key)" secret.env
        sed -i 's/^  db:/    env_file: secret.env\n&/' compose.yaml; is_refused 'a preview has no key'
        git push -q origin :preview/bad; minictl follow now shop-preview

        add --domain test; branch shop mine; refuses 'shop.test belongs to another' minictl follow now shop-preview
        git push -q origin :preview/shop; minictl follow now shop-preview

        # Its name is that of an application with data.
        printf '%s\n' "$IDLE" 'services: {{db: {{<<: *idle, volumes: [data:/data]}}}}' 'volumes: {{data: }}' >../other.yaml
        minictl up -d -f ../other.yaml -p shop-preview-old; minictl down -p shop-preview-old
        refuses 'name of an application' add --name shop-preview-old
        branch old old; prints 'rename the branch' with_stderr minictl follow now shop-preview
        git push -q origin :preview/old; minictl follow now shop-preview; prints shop-preview-old_data minictl volume ls

        minictl env -p shop-preview-next TOKEN=of-another
        branch next next; prints 'rename the branch' with_stderr minictl follow now shop-preview
        git push -q origin :preview/next; minictl follow now shop-preview; prints TOKEN minictl env -p shop-preview-next"#
    ));
}

#[test]
fn a_preview_makes_no_backups() {
    on_server(&format!(
        r#"{SHOP}
        echo RESTIC_PASSWORD=swordfish >password; echo 'secrets: {{keys: {{file: password}}}}' >>compose.yaml
        sed -i "s|{{name: shop_rows}}|{{name: shop_rows, x-backup: {{repo: $(realpath ..)/backups, schedule: '* * * * *', secret: keys}}}}|" compose.yaml
        branch hats hats; add --domain preview.test; prints hats page_of hats

        code 1 minictl volume backup shop-preview-hats_shop_rows; [ ! -e ../backups ]"#
    ));
}

#[test]
fn a_build_that_never_ends_goes_with_its_branch() {
    on_server(&format!(
        r#"{SHOP}
        minictl follow add "$HTTPS#preview/*" --interval 1s $ALLOW --domain preview.test; cp Dockerfile ..
        echo 'RUN while :; do echo busy; sleep 0.2; done' >>Dockerfile; branch endless endless
        eventually prints deploying status

        cp ../Dockerfile .; push second; eventually prints 'queued behind shop-preview-endless' status
        git push -q origin :preview/endless; eventually prints second page
        is_gone() {{ ! minictl follow ls | grep endless; }}; eventually is_gone"#
    ));
}
