"""Two WSGI applications that name their release, one that has lost its routes, and a worker."""

import os
import signal
import urllib.request

RELEASE = os.environ["RELEASE"]


def api(request, start_response):
    start_response("200 OK", [("Content-Type", "text/plain")])
    return [f"api {RELEASE}".encode()]


def web(request, start_response):
    with urllib.request.urlopen("http://api:8000/") as answer:
        page = f"web {RELEASE}, {answer.read().decode()}"
    start_response("200 OK", [("Content-Type", "text/plain")])
    return [page.encode()]


def without_routes(request, start_response):
    start_response("404 Not Found", [("Content-Type", "text/plain")])
    return [b"not found"]


if __name__ == "__main__":
    signal.pause()
