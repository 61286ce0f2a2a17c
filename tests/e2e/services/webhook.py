"""A webhook on port 9000. It prints each request that it accepts. While the file that is its
argument has `hang` or a status, it accepts no POST. While it has `short`, it refuses those of
more than 2,000 characters."""
import base64, http.server, pathlib, sys, threading


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.answer(200, "heartbeat")

    def do_POST(self):
        body = self.rfile.read(int(self.headers["content-length"])).decode()
        mode = pathlib.Path(sys.argv[1]).read_text() or "200"
        if mode == "hang":
            threading.Event().wait()
        if mode == "short":
            mode = "400" if len(body) > 2000 else "200"
        is_known = self.path == "/hunter2" and self.headers["authorization"] == "Basic " + base64.b64encode(b"u:hunter2").decode()
        self.answer(int(mode) if is_known else 403, body)

    def answer(self, status, line):
        if status == 200:
            print(line + "\n", end="", flush=True)
        self.send_response(status)
        self.send_header("location", "/elsewhere")
        self.end_headers()


server = http.server.ThreadingHTTPServer(("0.0.0.0", 9000), Handler)
print("ready", flush=True)
server.serve_forever()
