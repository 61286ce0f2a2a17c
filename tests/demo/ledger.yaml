# A database whose volume has a copy on another node, and a client that counts in it.
services:
  db:
    image: 127.0.0.1:5000/redis
    command: redis-server --appendonly yes --appendfsync always --protected-mode no --dir /data
    volumes: [data:/data]
    healthcheck: {test: redis-cli ping, start_period: 20s, start_interval: 200ms}
    deploy:
      placement: {constraints: [node.role == worker]}

  client:
    image: 127.0.0.1:5000/redis
    init: true
    command: sh -c 'while sleep 0.1; do timeout 1 redis-cli -h db incr count; done'
    deploy:
      placement: {constraints: [node.role == manager]}

volumes:
  data:
    x-replicate: {extra-copies: 1, every: 2s, failover: {max-age: 5m}}
