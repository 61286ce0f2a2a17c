name: shop
services:
  db:
    deploy:
      placement:
        constraints:
          - node.labels.disk == ssd
    environment:
      POSTGRES_PASSWORD_FILE: /run/secrets/db-password
    healthcheck:
      interval: 2s
      retries: 5
      start_period: 1m30s
      test: pg_isready -U postgres
      timeout: 1s
    image: postgres:16
    networks:
      back: {}
    secrets:
      - source: db-password
    volumes:
      - source: data
        target: /var/lib/postgresql/data
        type: volume
  migrate:
    command: migrate --to latest
    depends_on:
      db:
        condition: service_healthy
        required: true
    deploy:
      mode: replicated-job
    image: blog/migrate:1.4
    networks:
      back: {}
  report:
    deploy:
      mode: replicated-job
      x-schedule: "*/5 * * * *"
    image: blog/report:1.4
    networks:
      back: {}
  server:
    configs:
      - mode: 0440
        source: settings
        target: /etc/blog.toml
    depends_on:
      db:
        condition: service_healthy
        required: true
        restart: true
      migrate:
        condition: service_completed_successfully
        required: true
    deploy:
      labels:
        tier: web
      placement:
        max_replicas_per_node: 1
        preferences:
          - spread: node.labels.zone
            x-max-skew: 1
      replicas: 3
      resources:
        limits:
          cpus: "0.5"
          memory: 1.5G
          pids: 100
        reservations:
          cpus: 0.25
          memory: 50M
      restart_policy:
        condition: on-failure
        delay: 5s
        max_attempts: 3
        window: 2m
      rollback_config:
        failure_action: continue
        parallelism: 0
      update_config:
        delay: 500ms
        failure_action: rollback
        max_failure_ratio: 0.25
        order: start-first
        parallelism: 1
    image: blog/server:1.4
    networks:
      back: {}
      front: {}
    ports:
      - mode: ingress
        protocol: tcp
        published: "8080"
        target: 80
    stop_grace_period: 20s
    x-autoscale:
      cooldown: 30s
      cpu: 60%
      max: 10
      min: 2
      requests-per-second: 100
    x-gate-timeout: 2m
    x-min-healthy: 2
networks:
  back:
    internal: true
  front: null
volumes:
  data: null
secrets:
  db-password:
    content: correct horse
configs:
  settings:
    content: |
      title = "blog"
      db = "db:5432"
