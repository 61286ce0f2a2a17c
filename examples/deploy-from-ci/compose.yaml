name: shop
services:
  web:
    build: .
    ports: ["8080:80"]
    deploy:
      replicas: 2
      update_config: {order: start-first, failure_action: rollback}
