# Gitea with SQLite, as in its installation guide. The program is conda-forge's.
services:
  server:
    image: $IMAGE
    restart: always
    command:
      - sh
      - -ec
      - |
        mkdir -p custom/conf; cp -n /etc/app.ini custom/conf
        exec /opt/gitea/bin/gitea web
    working_dir: /data
    environment: {GITEA_WORK_DIR: /data, GITEA_CUSTOM: /data/custom, HOME: /data, USER: root}
    volumes: ['$PROGRAMS', '$GITEA:/opt/gitea:ro', './data:/data', './app.ini:/etc/app.ini:ro']
    x-https: {host: git.test, port: 3000, wait: 5m}
