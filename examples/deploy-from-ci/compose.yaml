name: shop
services:
  web:
    build: .
    ports: [{target: 80, published: 8080, mode: http}]
    deploy:
      replicas: 2
      update_config: {order: start-first, failure_action: rollback}
