# A small application that is built on the server.
services:
  web:
    build:
      dockerfile_inline: |
        FROM $IMAGE
        COPY <<'END' /app/index.php
        <?php if ($$_SERVER["REQUEST_METHOD"] == "POST") file_put_contents("/data/notes", "note\n", FILE_APPEND);
        END
    restart: always
    stop_signal: SIGINT
    command: php8.2 -t /app -S 0.0.0.0:80
    volumes: ['$PROGRAMS', 'data:/data']
    x-https: {host: notes.test, port: 80, wait: 5m}
volumes:
  data:
