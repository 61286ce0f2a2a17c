services:
  app:
    image: cluster.local/shop:${RELEASE}
    command: php-fpm8.4 --nodaemonize --fpm-config /etc/php-fpm.conf
    environment: [FAULT]
    restart: always
    deploy: {replicas: 2}
  web:
    image: cluster.local/nginx
    restart: always
    depends_on: [app]
    volumes: ["./nginx.conf:/etc/nginx/conf.d/default.conf:ro"]
    x-https: {host: "${SITE}", port: 80}
