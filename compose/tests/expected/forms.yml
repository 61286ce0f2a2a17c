name: shop
services:
  long:
    command: []
    configs:
      - mode: 288
        source: motd
        target: /etc/motd
    deploy:
      endpoint_mode: vip
      labels:
        a: b
      mode: global
    entrypoint:
      - /bin/app
      - "--port"
      - 80
    environment:
      A: "1"
      FILLED: s3cret-x
      FROM_FILE: |-
        line one
        line two
      QUOTED: "$$not $${filled}"
      T: "true"
    extra_hosts:
      - db:10.0.0.5
      - many:10.0.0.6
      - many:10.0.0.7
    healthcheck:
      interval: 1m
      retries: 3
      start_interval: 5s
      start_period: 40s
      test:
        - CMD
        - curl
        - "-f"
        - http://localhost
      timeout: 10s
    image: registry.example.com:5000/team/app@sha256:0000000000000000000000000000000000000000000000000000000000000000
    labels:
      traefik.port: 80
    networks:
      outside: null
      side:
        aliases:
          - app
          - service
    ports:
      - mode: host
        name: web
        protocol: tcp
        published: "8443"
        target: 80
      - protocol: udp
        published: 5353
        target: 53
      - published: "8100-8101"
        target: 8000
    secrets:
      - gid: "1000"
        mode: "0400"
        source: token
        target: /etc/token
        uid: "1000"
      - source: vault
    tmpfs:
      - /tmp:size=64m,mode=1777
    ulimits:
      nofile:
        hard: 40000
        soft: 20000
    volumes:
      - bind:
          propagation: rshared
        read_only: true
        source: /project/site
        target: /site
        type: bind
      - source: data
        target: /data
        type: volume
        volume:
          labels:
            kind: db
          nocopy: true
      - source: shared
        target: /shared
        type: volume
      - target: /scratch
        tmpfs:
          mode: 0700
          size: 64m
        type: tmpfs
      - target: /anonymous
        type: volume
  short:
    command: "sh -c \"while true; do date; sleep 5; done\""
    configs:
      - source: motd
    cpus: 1.5
    depends_on:
      long:
        condition: service_started
        required: true
    dns:
      - "9.9.9.9"
    dns_opt:
      - ndots:2
    dns_search:
      - example.com
    entrypoint: "/bin/entry --flag 'two words'"
    environment:
      A: "1"
      B: x=y
      C: from outside
      FILLED: s3cret-x
      FROM_FILE: |-
        line one
        line two
      QUOTED: "$$not $${filled}"
    expose:
      - 3000
      - "4000-4005"
      - 53/udp
    extra_hosts:
      - db:10.0.0.5
      - six:::1
    healthcheck:
      disable: true
    image: busybox:1
    labels:
      bare: null
      traefik.enable: "true"
    logging:
      driver: json-file
      options:
        max-size: 10m
    mem_limit: 512m
    mem_reservation: 128m
    memswap_limit: -1
    networks:
      default: {}
      side: {}
    pids_limit: 200
    platform: linux/arm64/v8
    ports:
      - mode: ingress
        protocol: tcp
        target: 80
      - mode: ingress
        protocol: tcp
        published: "8080"
        target: 80
      - mode: ingress
        protocol: udp
        published: "9000"
        target: 9000
      - mode: ingress
        protocol: udp
        published: "9001"
        target: 9001
      - host_ip: "127.0.0.1"
        mode: ingress
        protocol: tcp
        published: "5000"
        target: 5000
    pull_policy: if_not_present
    restart: on-failure:3
    scale: 2
    secrets:
      - source: token
    stop_grace_period: 1m30s
    sysctls:
      net.core.somaxconn: "1024"
    tmpfs:
      - /run
    ulimits:
      nproc: 65535
    volumes:
      - target: /anonymous
        type: volume
      - read_only: true
        source: /project/site
        target: /site
        type: bind
      - source: /home/me/cache
        target: /cache
        type: bind
      - source: data
        target: /data
        type: volume
      - bind:
          propagation: rslave
        read_only: true
        source: /sys
        target: /sys
        type: bind
networks:
  default: null
  outside:
    external: true
    name: shared-net
  side:
    attachable: true
    driver: overlay
    driver_opts:
      encrypted: ""
    enable_ipv6: true
    ipam:
      config:
        - subnet: 10.5.0.0/16
    labels:
      net: side
volumes:
  data:
    labels:
      kind: data
  shared:
    external: true
secrets:
  token:
    environment: TOKEN
  vault:
    external: true
    name: vault-v2
configs:
  motd:
    file: /project/motd.txt
