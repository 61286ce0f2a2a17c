# WordPress with MariaDB, as in the example of its image. The programs are Debian's.
x-debian: &debian {image: $IMAGE, restart: always}
services:
  db:
    <<: *debian
    command:
      - sh
      - -c
      - |
        exec mariadbd --no-defaults --user=root --datadir=/var/lib/mysql --socket=/tmp/db --skip-grant-tables \
          --innodb-log-file-size=8M --init-file=/init.sql
    volumes: ['$PROGRAMS', 'db:/var/lib/mysql']
    configs: [{source: init, target: /init.sql}]
    healthcheck:
      test: mariadb --no-defaults -S /tmp/db wordpress -e 'select 1'
      interval: 10s
      start_period: 5m
      start_interval: 200ms
  wordpress:
    <<: *debian
    command:
      - sh
      - -ec
      - |
        if [ ! -e index.php ]; then
          cp -r /usr/share/wordpress/. .; rm wp-config.php; mkdir -p wp-content/mu-plugins
          echo '<?php add_filter("comment_flood_filter", "__return_false", 99);' >wp-content/mu-plugins/no-limit.php
          echo '<?php define("DB_HOST", "db"); define("DB_NAME", "wordpress"); define("DB_USER", "root"); define("DB_PASSWORD", "");
            define("WP_HTTP_BLOCK_EXTERNAL", true); define("DISABLE_WP_CRON", true); $$_SERVER["HTTPS"] = "on";
            $$table_prefix = "wp_"; require ABSPATH . "wp-settings.php";' >wp-config.php
        fi
        exec php8.2 -d extension=mysqlnd -d extension=mysqli -d extension=ctype -d zend_extension=opcache -d opcache.enable_cli=1 -S 0.0.0.0:80
    working_dir: /var/www/html
    stop_signal: SIGINT
    volumes: ['$PROGRAMS', '/var/www/html']
    depends_on: {db: {condition: service_healthy}}
    x-https: {host: blog.test, port: 80, wait: 5m}
volumes:
  db:
configs:
  init: {content: 'create database if not exists wordpress;'}
