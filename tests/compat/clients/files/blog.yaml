# The blog of the demo, as `docker stack deploy` reads it: gates and other settings of ours are labels.
services:
  db:
    image: 127.0.0.1:5000/redis
    healthcheck: {test: redis-cli ping, interval: 1s}

  server:
    image: 127.0.0.1:5000/blog-app:v1
    environment: {REDIS_URL: "redis://db:6379"}
    ports: ["3001:8080"]
    healthcheck: {interval: 1s, timeout: 10s, start_period: 120s}
    deploy:
      replicas: 3
      update_config: {monitor: 1s}
      labels:
        mini.depends-on: db:service_healthy
        mini.drain-timeout: 2s
        traefik.http.routers.blog.rule: Host(`blog.test`)
        traefik.http.services.blog.loadbalancer.server.port: 8080
