# `web` never changes, and passes on the page of `api`.
x-task: &task
  image: 127.0.0.1:5000/busybox
  init: true
  deploy: {update_config: {monitor: 2s}}

services:
  api:
    <<: *task
    environment: {V: $V, FAULT: "${FAULT:-}"}
    command:
      - sh
      - -c
      - |
        mkdir /www
        if [ -n "$$FAULT" ]; then echo 'Error: no such page'; else echo api$$V >/www/index.html; fi
        exec httpd -f -h /www
  web:
    <<: *task
    depends_on: [api]
    command:
      - sh
      - -c
      - |
        mkdir -p /www/cgi-bin
        cat >/www/cgi-bin/index.cgi <<'END'
        #!/bin/sh
        page=$$(wget -qO- http://api) || echo 'Status: 500 Failed'
        echo; echo "$$page"
        END
        chmod +x /www/cgi-bin/index.cgi
        exec httpd -f -h /www
    ports: [{target: 80, published: 8080, mode: http}]
