"""Sends requests that Schemathesis makes from Docker's specification to $DOCKER_HOST for $RANDOM_SECONDS, and fails if one gets a 500.

Most random names would only get a 404, so three of four requests are about objects that exist.
"""

import collections
import json
import os
import subprocess
import sys
import time
import urllib.parse
from random import SystemRandom

import docker
import hypothesis
import hypothesis.strategies
import requests
import schemathesis

IMAGE = os.environ["IMAGE"]
# These would end the cluster that the other requests need, or lock it.
LEFT_OUT = {"/swarm/leave", "/swarm/init", "/swarm/update"}
OBJECTS = {
    "containers": f"run -d --name thing --stop-timeout 0 {IMAGE} sleep 3600",
    "networks": "network create thing",
    "volumes": "volume create thing",
    "secrets": "secret create thing /proc/version",
    "configs": "config create thing /proc/version",
    "services": f"service create -d --name thing --replicas 0 --no-resolve-image {IMAGE}",
    "images": f"tag {IMAGE} thing",
}
# What a body needs to get past the first checks.
REQUIRED = {
    "/containers/create": {"Image": IMAGE, "Cmd": ["true"]},
    "/containers/{id}/exec": {"Cmd": ["true"]},
    "/networks/create": {"Name": "other"},
    "/networks/{id}/connect": {"Container": "thing"},
    "/networks/{id}/disconnect": {"Container": "thing"},
    "/services/create": {"TaskTemplate": {"ContainerSpec": {"Image": IMAGE, "Args": ["true"]}}},
}
# Hypothesis resets the state of the module's own generator before each example.
random = SystemRandom()
engine = docker.APIClient(os.environ["DOCKER_HOST"], version="1.45")
statuses, faults = collections.Counter(), {}


def command(line):
    return subprocess.run(["docker", *line.split()], capture_output=True, text=True).stdout


def prepare(kind):
    """Removes what earlier requests have made of this kind, and returns the name of an object that exists."""
    command("load -i image.tar")
    for name in command("service ls -q").split():
        command(f"service rm {name}")
    if containers := command("ps -aq"):
        command(f"rm -f {containers}")
    command("network prune -f")
    for needed in {"containers", kind} & OBJECTS.keys():
        command(OBJECTS[needed])
    if kind == "exec":
        return engine.exec_create("thing", "true")["Id"]
    return command("node ls -q").strip() if kind == "nodes" else "thing"


def thinned(value):
    """Keeps one or two fields of each object. With more, some field is nearly always refused before anything is done."""
    if isinstance(value, dict):
        return {key: thinned(value[key]) for key in random.sample(sorted(value), min(len(value), random.choice([1, 1, 2])))}
    return [thinned(item) for item in value[:1]] if isinstance(value, list) else value


def merged(base, changes):
    if isinstance(base, dict) and isinstance(changes, dict):
        return base | {key: merged(base.get(key), value) for key, value in changes.items()}
    return changes


def send(case, name):
    names, query, body = dict(case.path_parameters or {}), dict(case.query or {}), case.body
    is_json = isinstance(body, dict)
    if random.random() < 0.75:
        names, query, required = dict.fromkeys(names, name), thinned(query), REQUIRED.get(case.path, {})
        if case.path.endswith("/update") and not case.path.startswith("/containers"):
            current = engine.get(f"{engine.base_url}{case.path.format(**names).removesuffix('/update')}").json()
            query["version"], required = current.get("Version", {}).get("Index", 1), current.get("Spec", {})
        if is_json:
            body = merged(required, thinned(body))
    if is_json and isinstance(body.get("HostConfig"), dict):
        body["HostConfig"].pop("CgroupParent", None)  # It would be a cgroup of this machine.
    path = case.path.format(**{key: urllib.parse.quote(str(value), safe="", errors="replace") for key, value in names.items()})
    content = {"json": body} if is_json else {"data": body if isinstance(body, bytes) else None}
    created = request(case.method, path, case.path, params=query, **content)
    if created and case.path == "/containers/create":
        request("POST", f"/containers/{created}/start", f"start after {json.dumps(body)}")
        request("DELETE", f"/containers/{created}?force=1", "removal")
    elif created and case.path.endswith("/exec"):
        request("POST", f"/exec/{created}/start", f"start after {json.dumps(body)}", json={"Detach": True})


def request(method, path, label, **content):
    """Returns the ID of what was created. A stream is left after its head, as by a client that goes away."""
    try:
        with engine.request(method, f"{engine.base_url}/v1.45{path}", stream=True, timeout=10, **content) as response:
            statuses[response.status_code] += 1
            if response.status_code == 500:
                faults.setdefault(response.text[:28], f"{response.text.strip()[:300]} for {method} {label[:500]} {json.dumps(content, default=repr)[:500]}")
            return response.status_code == 201 and response.content and response.json().get("Id")
    except (requests.Timeout, requests.ConnectionError) as error:
        if "timed out" not in str(error):
            raise
        statuses[f"no response in 10 s to {label[:40]}"] += 1
    except UnicodeError:
        pass  # The client can't encode it.


def main():
    for media_type in "application/x-tar", "application/octet-stream":
        schemathesis.openapi.media_type(media_type, hypothesis.strategies.binary())
    schema = schemathesis.openapi.from_path(os.environ["SCHEMA"])
    operations = [result.ok() for result in schema.get_all_operations()]
    operations = [operation for operation in operations if operation.path not in LEFT_OUT]
    # Those with large bodies have most to find.
    operations += [operation for operation in operations if operation.path in REQUIRED] * 5
    end, tried = time.time() + int(os.environ["RANDOM_SECONDS"]), set()
    while time.time() < end:
        for operation in random.sample(operations, len(operations)):
            if time.time() >= end:
                break
            name = prepare(operation.path.split("/")[1])
            tried.add(operation.label)

            @hypothesis.settings(
                max_examples=40, deadline=None, database=None, phases=["generate"], suppress_health_check=list(hypothesis.HealthCheck)
            )
            @hypothesis.given(operation.as_strategy())
            def send_some(case):
                send(case, name)

            send_some()
    print(f"{statuses.total()} requests to {len(tried)} operations: {dict(statuses.most_common())}")
    for fault in faults.values():
        print(f"500: {fault}")
    sys.exit(bool(faults))


main()
