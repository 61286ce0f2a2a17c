# Each page names the versions of the `web` and of the `api` that have made it.
x-task: &task
  image: 127.0.0.1:5000/busybox
  init: true
  deploy: &deploy
    update_config: {monitor: 2s}
  environment: {V: $V, FAULT: "${FAULT:-}"}

services:
  migrate:
    <<: *task
    command: ${MIGRATION:-true}
    restart: "no"
  api:
    <<: *task
    command: [sh, -c, 'mkdir /www; echo api$$V >/www/index.html; exec httpd -f -h /www']
    depends_on: {migrate: {condition: service_completed_successfully}}
    deploy: {<<: *deploy, replicas: 2}
  worker:
    <<: *task
    command: [sh, -c, '[ "$$FAULT" != worker ] || { echo "Error: no such queue"; sleep 0.3; exit 7; }; exec sleep 1d']
    depends_on: [api]
  web:
    <<: *task
    command:
      - sh
      - -c
      - |
        [ "$$FAULT" != exit ] || { echo 'Error: no such page'; exit 7; }
        [ "$$FAULT" = missing ] || wget -qO /first-call http://api
        mkdir -p /www/cgi-bin
        printf '#!/bin/sh\necho; echo "web%s $$(wget -qO- http://api)"\n' $$V >/www/cgi-bin/index.cgi
        chmod +x /www/cgi-bin/index.cgi
        [ "$$FAULT" != missing ] || rm -r /www/cgi-bin
        exec httpd -f -h /www
    ports: [{target: 80, published: 8080, mode: http}]
    deploy: {<<: *deploy, replicas: 2}
    x-gate-timeout: ${GATE_TIMEOUT:-2m}
