# WordPress as its official image runs it: the first start copies it to a volume. The file has no
# health check and no `depends_on`, as most don't, and only wp-config.php names the database.
x-base: &base
  image: 127.0.0.1:5000/databases:1
services:
  db:
    <<: *base
    volumes: ["db:/data", "$PROGRAMS"]
    deploy: {update_config: {monitor: 1s}}
    command:
      - sh
      - -ec
      - |
        [ -e /data/mysql ] || mariadb-install-db --no-defaults --datadir=/data --skip-name-resolve --skip-test-db --force
        echo "create database if not exists wp;" >/tmp/init.sql
        echo "grant all on wp.* to wp identified by 'swordfish';" >>/tmp/init.sql
        # A test freezes the server, which process 1 would ignore.
        exec timeout 1d mariadbd --no-defaults --user=root --datadir=/data --socket=/tmp/db --skip-name-resolve --init-file=/tmp/init.sql
  web:
    <<: *base
    environment: {PHPRC: /tmp/php.ini}
    volumes: ["html:/html", "$PROGRAMS"]
    ports: [{target: 80, published: 8080, mode: http}]
    deploy:
      labels: {mini.http.host: blog.test, mini.http.probe-interval: "${INTERVAL:-60s}"}
      update_config: {monitor: 1s}
    command:
      - sh
      - -ec
      - |
        if [ ! -e /html/index.php ]; then
            cp -rL /usr/share/wordpress/* /html 2>/dev/null || true
            sed -e s/database_name_here/wp/ -e s/username_here/wp/ -e s/password_here/swordfish/ \
                -e s/localhost/db/ /html/wp-config-sample.php >/html/wp-config.php
            sed -i "2i define('WP_DEFAULT_THEME', 'twentytwentyone'); define('DISABLE_WP_CRON', true);" /html/wp-config.php
        fi
        printf 'extension=%s\n' mysqlnd mysqli ctype >/tmp/php.ini
        for module in mpm_prefork authz_core alias dir; do
            echo "LoadModule $${module}_module /usr/lib/apache2/modules/mod_$$module.so"
        done >/tmp/httpd.conf
        cat >>/tmp/httpd.conf <<'END'
        LoadModule php_module /usr/lib/apache2/modules/libphp8.2.so
        Listen 80
        ServerName web
        User postgres
        Group "#999"
        PidFile /tmp/httpd.pid
        DefaultRuntimeDir /tmp
        ErrorLog /tmp/errors
        DocumentRoot /html
        DirectoryIndex index.php
        <Directory /html>
            AllowOverride All
        </Directory>
        <FilesMatch "\.php$$">
            SetHandler application/x-httpd-php
        </FilesMatch>
        END
        until mariadb -h db -u wp -pswordfish -e 'select 1' >/dev/null; do sleep 0.5; done
        exec apache2 -d /tmp -f /tmp/httpd.conf -DFOREGROUND
volumes: {db: , html: }
