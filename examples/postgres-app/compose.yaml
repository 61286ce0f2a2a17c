name: notes

x-app: &app
  build: app
  init: true
  environment: {PGHOST: db, PGUSER: postgres}
  secrets: [db_password]

services:
  db:
    image: postgres:15
    restart: always
    environment: {POSTGRES_PASSWORD_FILE: /run/secrets/db_password}
    secrets: [db_password]
    volumes: [pgdata:/var/lib/postgresql/data]
    healthcheck:
      # Over TCP, because the image first starts a temporary server that has only a socket.
      test: pg_isready -h 127.0.0.1 -U postgres
      start_period: 5m
      start_interval: 1s

  migrate:
    <<: *app
    command: migrate
    depends_on: {db: {condition: service_healthy}}

  web:
    <<: *app
    command: web
    restart: always
    ports: ["127.0.0.1:8000:8000"]
    depends_on: {migrate: {condition: service_completed_successfully}}
    healthcheck:
      test: python3 -c "import urllib.request as r; r.urlopen('http://127.0.0.1:8000')"
      start_period: 1m
      start_interval: 1s

  worker:
    <<: *app
    command: worker
    restart: always
    depends_on: {migrate: {condition: service_completed_successfully}}

volumes:
  pgdata:
    x-backup:
      repo: ${BACKUP_TO:?set it to a directory or an S3 bucket}
      schedule: "0 3 * * *"
      keep: {daily: 7, weekly: 4}
      secret: backup_keys

secrets:
  db_password: {file: ./secrets/db_password}
  backup_keys: {file: ./secrets/backup.env}
