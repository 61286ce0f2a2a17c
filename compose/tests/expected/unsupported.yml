name: shop
services:
  db:
    environment:
      X: ""
    healthcheck:
      test: "true"
    image: db
    networks:
      default: {}
    platform: linux/arm/v7
    pull_policy: daily
  job:
    depends_on:
      db:
        condition: service_healthy
        required: true
      gone:
        condition: service_started
        required: false
      once:
        condition: service_completed_successfully
        required: true
      web:
        condition: service_healthy
        required: true
    image: job
    networks:
      default: {}
  once:
    image: once
    networks:
      default: {}
  web:
    blkio_config:
      weight: 300
    build:
      context: /project
    configs:
      - mode: 440
        source: motd
    container_name: web
    depends_on:
      db:
        condition: service_started
        required: true
    deploy:
      resources:
        reservations:
          devices:
            - capabilities:
                - gpu
      restart_policy:
        delay: 1s
    image: web
    isolation: default
    logging:
      driver: gelf
      options:
        gelf-address: udp://x
    networks:
      lan:
        ipv4_address: "10.0.0.2"
    ports:
      - host_ip: "127.0.0.1"
        mode: ingress
        protocol: tcp
        published: "80"
        target: 80
    restart: always
    x-gate-timout: 1m
networks:
  default: null
  lan:
    driver: bridge
    ipam:
      config:
        - gateway: "10.0.0.1"
          subnet: 10.0.0.0/24
volumes:
  unused:
    driver: nfs
configs:
  motd:
    content: hello
# unsupported.yml:4:12: services.web.build: is ignored: the image must be in a registry that the nodes can reach
# unsupported.yml:6:5: services.web.isolation: only the default isolation is supported
# unsupported.yml:7:14: services.web.restart: `deploy.restart_policy` is used instead
# unsupported.yml:13:23: services.web.logging.driver: logging driver `gelf` is not supported: logs stay on the task's node, and `service logs` shows them
# unsupported.yml:14:5: services.web.x-gate-timout: unknown extension; did you mean `x-gate-timeout`?
# unsupported.yml:16:30: services.web.configs[0].mode: is read as a decimal number (mode 0670); write 0440 for octal
# unsupported.yml:23:21: services.db.environment[0]: MISSING is not set; using an empty string; write `${MISSING:-}` to allow that, or `$$` for a dollar sign
# unsupported.yml:27:15: services.db.platform: nodes are chosen by linux/arm; the variant v7 is ignored
# unsupported.yml:31:7: services.job.depends_on.once: `once` must complete first, so it is restarted only on failure; set `restart: on-failure` there to make this explicit
# unsupported.yml:33:7: services.job.depends_on.web: `web` has no `healthcheck` in this file: its image must have one
# unsupported.yml:34:7: services.job.depends_on.gone: service `gone` does not exist; it is ignored
# unsupported.yml:40:43: networks.lan.ipam.config[0].gateway: only `subnet` is supported; addresses within it are assigned automatically
# unsupported.yml:45:1: models: models are not supported
