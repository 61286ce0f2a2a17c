services:
  web:
    build: .
    init: true
    command: httpd -f -h /srv
    ports: [{target: 80, published: 8080, mode: http}]
    x-gate-timeout: 5s
    deploy:
      labels: {mini.http.host: shop.test}
      update_config: {monitor: 1s}
      rollback_config: {monitor: 100ms}
