# An application that shares its volume with its migration, as with SQLite. `web` exits on another schema.
x-app: &app
  image: 127.0.0.1:5000/databases:${APP:-1}
  stop_signal: SIGKILL
  volumes: ["data:/data", "$PROGRAMS"]
  x-snapshot: {releases: "${SNAPSHOTS:-true}"}
  deploy: {update_config: {monitor: 2s}, rollback_config: {monitor: 2s}}
services:
  migrate:
    <<: *app
    restart: "no"
    command: [sh, -c, 'sleep 2; echo $$VERSION >/data/schema']
  web:
    <<: *app
    depends_on: {migrate: {condition: service_completed_successfully}}
    command: [sh, -c, 'grep -x $$VERSION /data/schema && exec sleep 9999; touch /data/misfit; exit 1']
volumes: {data: }
