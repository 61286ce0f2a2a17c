# Gitea with SQLite. /tmp/app.ini has the settings that its installer would write.
services:
  web:
    image: 127.0.0.1:5000/databases:1
    environment: {GITEA_WORK_DIR: /data, GITEA_I_AM_BEING_UNSAFE_RUNNING_AS_ROOT: "true", USER: root}
    volumes: ["data:/data", "$PROGRAMS", "$GITEA:$GITEA:ro"]
    restart: always
    ports: [{target: 3000, published: 8080, mode: http}]
    deploy:
      labels: {mini.http.probe-interval: 2s, mini.http.probe-path: /api/healthz}
      update_config: {monitor: 1s}
    command:
      - sh
      - -ec
      - |
        printf '[database]\nDB_TYPE = sqlite3\n[security]\nINSTALL_LOCK = true\n' >/tmp/app.ini
        PATH=$$PATH:$GITEA/bin exec $GITEA/bin/gitea web
volumes: {data: }
