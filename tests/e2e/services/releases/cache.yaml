# The second version has one more database. Once that is used, the first refuses the saved file.
# Redis only saves when it is stopped, so a snapshot of the running server would be empty.
services:
  db:
    image: 127.0.0.1:5000/cache:${DB:-1}
    user: root
    entrypoint: sh -c 'exec redis-server --dir /data --databases $$VERSION --save 9999 1'
    volumes: ["data:/data"]
    healthcheck: {test: "${CHECK:-redis-cli ping}", interval: 500ms, retries: 10}
    x-snapshot: {releases: "${SNAPSHOTS:-true}"}
    deploy:
      update_config: {monitor: 2s, failure_action: rollback}
      rollback_config: {monitor: 2s}
volumes: {data: }
