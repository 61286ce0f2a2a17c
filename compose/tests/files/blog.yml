# A database, a migration that has to end before the servers start, and three servers in front of them.
name: blog

services:
  db:
    image: postgres:16
    environment:
      POSTGRES_PASSWORD_FILE: /run/secrets/db-password
    secrets: [db-password]
    volumes:
      - data:/var/lib/postgresql/data
    networks: [back]
    healthcheck:
      test: pg_isready -U postgres
      interval: 2s
      timeout: 1s
      retries: 5
      start_period: 1m30s
    deploy:
      placement:
        constraints:
          - node.labels.disk == ssd

  migrate:
    image: blog/migrate:1.4
    command: migrate --to latest
    networks: [back]
    depends_on:
      db:
        condition: service_healthy
    deploy:
      mode: replicated-job

  server:
    image: blog/server:1.4
    depends_on:
      db: {condition: service_healthy, restart: true}
      migrate: {condition: service_completed_successfully}
    x-gate-timeout: 2m
    x-min-healthy: 2
    networks: [back, front]
    configs:
      - source: settings
        target: /etc/blog.toml
        mode: 0440
    ports:
      - "8080:80"
    stop_grace_period: 20s
    deploy:
      replicas: 3
      update_config:
        parallelism: 1
        delay: 500ms
        order: start-first
        failure_action: rollback
        max_failure_ratio: 0.25
      rollback_config: {parallelism: 0, failure_action: continue}
      restart_policy: {condition: on-failure, delay: 5s, max_attempts: 3, window: 2m}
      placement:
        max_replicas_per_node: 1
        preferences:
          - spread: node.labels.zone
            x-max-skew: 1
      resources:
        limits: {cpus: '0.5', memory: 1.5G, pids: 100}
        reservations: {cpus: 0.25, memory: 50M}
      labels:
        tier: web
    x-autoscale: {min: 2, max: 10, cpu: 60%, requests-per-second: 100, cooldown: 30s}

  report:
    image: blog/report:1.4
    networks: [back]
    deploy:
      mode: replicated-job
      x-schedule: "*/5 * * * *"

networks:
  back:
    internal: true
  front:

volumes:
  data:

secrets:
  db-password:
    content: correct horse

configs:
  settings:
    content: |
      title = "blog"
      db = "db:5432"
