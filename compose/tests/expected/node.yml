name: shop
services:
  agent:
    cap_add:
      - NET_ADMIN
    cap_drop:
      - ALL
    cgroup_parent: /mini-agents
    cpu_period: 100000
    cpu_quota: 50000
    deploy:
      mode: global-job
    devices:
      - /dev/fuse
      - /dev/sda:/dev/xvda:r
      - source: /dev/kvm
    domainname: example.com
    group_add:
      - audio
      - 44
    hostname: "{{.Node.Hostname}}"
    image: agent
    init: true
    ipc: host
    network_mode: host
    oom_score_adj: -500
    pid: host
    privileged: true
    read_only: "yes"
    security_opt:
      - seccomp=unconfined
    shm_size: 2gb
    stdin_open: true
    stop_signal: SIGINT
    tty: true
    user: "1000:1000"
    volumes:
      - read_only: true
        source: /var/run
        target: /host
        type: bind
      - source: logs
        target: /logs
        type: volume
    working_dir: /srv
  alone:
    image: alone
    network_mode: none
volumes:
  logs:
    name: "logs-{{.Task.Slot}}"
