"""Sends the same requests to two engines, and compares the responses field by field: compare.py OURS DOCKER.

It fails if a field differs that `differences` doesn't explain. IDs, times and addresses are compared by their form only.
"""

import fnmatch
import json
import os
import pathlib
import re
import sys
import time

import docker

IMAGE = os.environ["IMAGE"]
FORMS = [
    (r"[0-9a-f]{64}", "ID"),
    (r"(?<![0-9a-f])[0-9a-f]{12}(?![0-9a-f])", "SHORT_ID"),
    (r"20\d\d-\d\d-\d\dT[\d:.]+(Z|[+-][\d:]+)", "TIME"),
    (r"([0-9a-f]{2}:){5}[0-9a-f]{2}", "MAC"),
    (r"(172|10)\.\d+\.\d+\.\d+(/\d+)?", "ADDRESS"),
    (r"^/.*?/data/", "DATA_ROOT/"),
]


def responses(engine):
    """Takes a container through its life, and returns the status and body of each response by its name."""
    found = {}

    def ask(name, method, path, body=None):
        response = engine.request(method, f"{engine.base_url}/v{engine.api_version}{path}", json=body)
        found[name] = {"status": response.status_code}
        if response.ok and response.content:
            found[name] |= {"body": json.loads(response.text.splitlines()[0])}
        return found[name].get("body")

    ask("network-create", "POST", "/networks/create", {"Name": "front", "Labels": {"a": "b"}})
    ask("volume-create", "POST", "/volumes/create", {"Name": "pages", "Labels": {"a": "b"}})
    container = {
        "Image": IMAGE, "Cmd": ["sleep", "600"], "Env": ["A=b"], "Labels": {"a": "b"}, "User": "0:0", "WorkingDir": "/tmp",
        "ExposedPorts": {"80/tcp": {}}, "Healthcheck": {"Test": ["CMD", "true"], "Interval": 3600 * 10**9}, "StopTimeout": 0,
        "HostConfig": {
            "Binds": ["pages:/pages:ro"], "NetworkMode": "front", "PortBindings": {"80/tcp": [{"HostIp": "0.0.0.0", "HostPort": "8080"}]},
            "Memory": 64 << 20, "PidsLimit": 50, "CapDrop": ["CAP_NET_RAW"], "ExtraHosts": ["db:192.0.2.1"],
            "RestartPolicy": {"Name": "on-failure", "MaximumRetryCount": 2},
        },
        "NetworkingConfig": {"EndpointsConfig": {"front": {"Aliases": ["www"]}}},
    }
    ask("create", "POST", "/containers/create?name=web", container)
    ask("create-again", "POST", "/containers/create?name=web", container)
    ask("inspect-created", "GET", "/containers/web/json")
    for name in "start", "start-again":
        ask(name, "POST", "/containers/web/start")
    ask("inspect-running", "GET", "/containers/web/json")
    ask("list", "GET", "/containers/json")
    ask("top", "GET", "/containers/web/top")
    ask("stats", "GET", "/containers/web/stats?stream=false")
    ask("network", "GET", "/networks/front")
    ask("volume", "GET", "/volumes/pages")
    ask("image", "GET", f"/images/{IMAGE}/json")
    ask("images", "GET", f"/images/json?filters={json.dumps({'reference': [IMAGE]})}")
    ask("history", "GET", f"/images/{IMAGE}/history")
    exec_id = ask("exec-create", "POST", "/containers/web/exec", {"Cmd": ["sh", "-c", "touch /new; exit 3"]})["Id"]
    ask("exec-start", "POST", f"/exec/{exec_id}/start", {"Detach": True})
    while ask("exec", "GET", f"/exec/{exec_id}/json")["ExitCode"] is None:
        time.sleep(0.1)
    ask("changes", "GET", "/containers/web/changes").sort(key=lambda change: change["Path"])
    ask("update", "POST", "/containers/web/update", {"CpuShares": 512})
    ask("remove-running", "DELETE", "/containers/web")
    ask("remove-volume-in-use", "DELETE", "/volumes/pages")
    ask("remove-network-in-use", "DELETE", "/networks/front")
    for verb in "pause", "unpause", "stop", "wait":
        ask(verb, "POST", f"/containers/web/{verb}")
    ask("stop-again", "POST", "/containers/web/stop")
    ask("kill-stopped", "POST", "/containers/web/kill")
    ask("inspect-exited", "GET", "/containers/web/json")
    for path in "/containers/web", "/networks/front", "/volumes/pages":
        ask(f"remove-{path.split('/')[1]}", "DELETE", path)
        ask(f"remove-{path.split('/')[1]}-again", "DELETE", path)
    return found


def fields(value, path=""):
    """All values that are not empty, by their paths. To Go's clients, an empty value is the same as none."""
    if isinstance(value, (dict, list)):
        if path.endswith((".Env", ".Aliases")):
            value = sorted(map(form, value))  # Their order means nothing.
        for key, part in value.items() if isinstance(value, dict) else enumerate(value):
            yield from fields(part, f"{path}.{form(key)}" if path else key)
    elif value:
        yield path, form(value)


def form(value):
    for pattern, name in FORMS if isinstance(value, str) else []:
        value = re.sub(pattern, name, value)
    return value


def main():
    peer = docker.APIClient(sys.argv[2], version="auto")
    ours = docker.APIClient(sys.argv[1], version=peer.api_version)
    lines = pathlib.Path(__file__).with_name("differences").read_text().splitlines()
    explained = [line for line in lines if line and not line.startswith("#")]
    mine, theirs = dict(fields(responses(ours))), dict(fields(responses(peer)))
    paths = sorted(mine.keys() | theirs.keys())
    different = [path for path in paths if mine.get(path) != theirs.get(path)]
    unexplained = [path for path in different if not any(fnmatch.fnmatchcase(path, pattern) for pattern in explained)]
    for path in unexplained:
        print(f"{path}: {mine.get(path)!r} here, {theirs.get(path)!r} in Docker")
    print(f"Docker {peer.version()['Version']}: {len(paths)} fields, {len(different)} differ, {len(unexplained)} without an explanation")
    sys.exit(bool(unexplained))


main()
