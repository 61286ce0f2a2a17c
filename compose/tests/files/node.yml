# What belongs to one node.
services:
  agent:
    image: agent
    network_mode: host
    pid: host
    ipc: host
    privileged: true
    read_only: yes
    init: true
    tty: true
    stdin_open: true
    user: 1000:1000
    working_dir: /srv
    domainname: example.com
    hostname: "{{.Node.Hostname}}"
    group_add: [audio, 44]
    cap_add: [NET_ADMIN]
    cap_drop: [ALL]
    devices: ["/dev/fuse", "/dev/sda:/dev/xvda:r", {source: /dev/kvm}]
    shm_size: 2gb
    oom_score_adj: -500
    security_opt: [seccomp=unconfined]
    cgroup_parent: /mini-agents
    stop_signal: SIGINT
    cpu_quota: 50000
    cpu_period: 100000
    volumes: ["/var/run:/host:ro", "logs:/logs"]
    deploy: {mode: global-job}
  alone:
    image: alone
    network_mode: none
volumes:
  logs: {name: "logs-{{.Task.Slot}}"}
