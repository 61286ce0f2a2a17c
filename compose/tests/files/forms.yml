# Every short form, and every long one.
name: forms
services:
  short:
    image: busybox:1
    command: sh -c "while true; do date; sleep 5; done"
    entrypoint: /bin/entry --flag 'two words'
    env_file: forms.env
    environment: [A=1, "B=x=y", C]
    labels: [traefik.enable=true, bare]
    sysctls: [net.core.somaxconn=1024]
    dns: 9.9.9.9
    dns_search: example.com
    dns_opt: [ndots:2]
    tmpfs: /run
    extra_hosts: ["db:10.0.0.5", "six=[::1]"]
    ports:
      - "80"
      - "8080:80"
      - "9000-9001:9000-9001/udp"
      - "127.0.0.1:5000:5000"
    expose: [3000, "4000-4005", 53/udp]
    volumes:
      - /anonymous
      - ./site:/site:ro
      - ~/cache:/cache
      - data:/data
      - /sys:/sys:ro,rslave
    networks: [default, side]
    secrets: [token]
    configs: [motd]
    depends_on: [long]
    ulimits: {nproc: 65535}
    scale: 2
    restart: on-failure:3
    mem_limit: 512m
    mem_reservation: 128m
    memswap_limit: -1
    cpus: 1.5
    pids_limit: 200
    platform: linux/arm64/v8
    pull_policy: if_not_present
    healthcheck: {disable: true}
    logging: {driver: json-file, options: {max-size: "10m"}}
    stop_grace_period: 1m30s
  long:
    image: registry.example.com:5000/team/app@sha256:0000000000000000000000000000000000000000000000000000000000000000
    command: []
    entrypoint: ["/bin/app", "--port", 80]
    env_file:
      - path: forms.env
      - path: not-there.env
        required: false
    environment: {A: 1, T: true}
    labels: {traefik.port: 80}
    tmpfs: ["/tmp:size=64m,mode=1777"]
    extra_hosts: {db: 10.0.0.5, many: [10.0.0.6, 10.0.0.7]}
    ports:
      - target: 80
        published: "8443"
        protocol: tcp
        mode: host
        name: web
      - target: 53
        published: 5353
        protocol: udp
      - target: 8000
        published: "8100-8101"
    volumes:
      - {type: bind, source: ./site, target: /site, read_only: true, bind: {propagation: rshared}}
      - {type: volume, source: data, target: /data, volume: {nocopy: true, labels: {kind: db}}}
      - {type: volume, source: shared, target: /shared}
      - {type: tmpfs, target: /scratch, tmpfs: {size: 64m, mode: 0700}}
      - {type: volume, target: /anonymous}
    networks:
      side:
        aliases: [app, service]
      outside:
    secrets:
      - {source: token, target: /etc/token, uid: "1000", gid: "1000", mode: "0400"}
      - source: vault
    configs:
      - {source: motd, target: /etc/motd, mode: 288}
    ulimits:
      nofile: {soft: 20000, hard: 40000}
    healthcheck:
      test: [CMD, curl, -f, http://localhost]
      interval: 1m
      timeout: 10s
      retries: 3
      start_period: 40s
      start_interval: 5s
    deploy:
      mode: global
      endpoint_mode: vip
      labels: [a=b]
networks:
  side:
    attachable: true
    enable_ipv6: true
    driver: overlay
    driver_opts: {encrypted: ""}
    ipam: {config: [{subnet: 10.5.0.0/16}]}
    labels: {net: side}
  outside:
    external: true
    name: shared-net
volumes:
  data: {labels: [kind=data]}
  shared: {external: true}
secrets:
  token: {environment: TOKEN}
  vault: {external: {name: vault-v2}}
configs:
  motd: {file: motd.txt}
