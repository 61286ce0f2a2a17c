//! A server deploys the highest tag or a chosen commit, and announces the results.

use super::on_server;

#[test]
fn the_highest_version_is_deployed_unless_another_is_chosen() {
    on_server(
        r#"
        release() { push $1; git tag -am $1 $1; git push -q origin $1; }
        echo '    environment: [MINI_TAG]' >>compose.yaml; create_forge; push untagged
        refuses 'no tag v*' minictl follow add "$HTTPS#v*" --interval 24h $ALLOW

        release v1.9.0; release v1.10.0; release v1.2.0; release v2.0.0-rc1; release vendor
        minictl follow now shop; prints v1.10.0 page; prints MINI_TAG=v1.10.0 minictl compose exec -T web env

        minictl follow now --commit v1.9.0 shop; prints v1.9.0 page
        minictl follow now shop; prints v1.9.0 page; prints 'chosen by hand' status
        refuses 'no commit or tag v7' minictl follow now --commit v7 shop; prints v1.9.0 page
        minictl follow now shop; minictl env -p shop A=1; prints MINI_TAG=v1.9.0 minictl compose exec -T web env
        release v1.11.0; minictl follow now shop; prints v1.11.0 page"#,
    );
}

#[test]
fn a_chosen_commit_stays_until_the_branch_changes_the_application() {
    on_server(
        r#"
        create_forge; push first; old=$(git rev-parse --short HEAD); push second
        minictl follow add $HTTPS#main --interval 24h $ALLOW

        minictl follow now --commit $old shop; prints first page
        touch README.md; push second; minictl follow now shop; prints first page
        push third; minictl follow now shop; prints third page"#,
    );
}

#[test]
fn the_webhook_hears_of_each_commit() {
    let script = format!(
        r#"
        python3 -u -c '{RECEIVER}' >../heard &
        eventually grep ready ../heard; minictl alert set --webhook http://127.0.0.1:9000/ --after 1s --deployments
        create_forge; push 'Sell-hats'; minictl follow add $HTTPS#main --interval 24h $ALLOW
        eventually grep 'Deployed: shop.*Sell-hats.*http://shop.test:8080' ../heard

        echo 'RUN false' >>Dockerfile; push 'Sell-shoes'; code 1 minictl follow now shop
        eventually grep 'Not deployed: shop.*Sell-shoes' ../heard"#
    );
    on_server(&script);
}

const RECEIVER: &str = r#"
import http.server
class Receiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        print(self.rfile.read(int(self.headers["content-length"])).decode())
        self.send_response(204)
        self.end_headers()
server = http.server.HTTPServer(("127.0.0.1", 9000), Receiver)
print("ready")
server.serve_forever()
"#;
