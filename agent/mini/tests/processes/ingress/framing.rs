//! However a task frames its response, each client gets a valid one, or 502.

use crate::ingress::servers::Servers;

/// Answers with the bytes of the file `response`.
const SERVER: &str = "
require('net').createServer((socket) => {
  socket.on('error', () => {});
  socket.once('data', () => socket.end(require('fs').readFileSync('response')));
}).listen(process.env.OWN, '127.0.0.1');
";

#[tokio::test]
async fn the_framing_of_a_response_is_valid_for_every_client() {
    let Some(mut servers) = Servers::new().await else {
        return;
    };
    servers.write("server.js", SERVER);
    let backend = servers.start("node server.js").await;
    servers.serve(&[("", &backend)]).await;

    let chunks = "Transfer-Encoding: chunked\n\n2\nok\n0\n";
    let head = "--head -o /dev/null";
    for (options, status, rest, expected) in [
        (
            "",
            200,
            "Content-Length: 2\nContent-Length: 2\n\nok",
            "ok 200 2",
        ),
        ("", 200, "Content-Length: 2, 2\n\nok", "ok 200 2"),
        ("", 200, &format!("Content-Length: 9\n{chunks}\n"), "ok 200"),
        ("", 200, &format!("Content-Length: 1\n{chunks}\n"), "ok 200"),
        (
            "",
            200,
            &format!("{chunks}Content-Length: 9\nConnection: close\n\n"),
            "ok 200",
        ),
        ("", 204, "Content-Length: 2\n\n", "204"),
        ("", 304, "Content-Length: none\n\n", "304"),
        (head, 200, "Content-Length: 2, 2\n\n", "200 2"),
        (head, 200, "Content-Length: 2, 3\n\n", "200"),
        (
            "-o /dev/null -w %{http_code}",
            200,
            "Content-Length: 2, 3\n\nok",
            "502",
        ),
    ] {
        let response = format!("HTTP/1.1 {status} Fine\nConnection: close\n{rest}");
        servers.write("response", &response.replace('\n', "\r\n"));
        for protocol in ["--http1.0", "--http1.1", "--http2-prior-knowledge"] {
            let format = " %{http_code} %header{content-length}";
            let script = format!("curl -sS {protocol} -w '{format}' {options} localhost:$PORT");
            assert_eq!(
                servers.run(&script).await,
                expected,
                "{protocol} {response}"
            );
        }
    }
}
