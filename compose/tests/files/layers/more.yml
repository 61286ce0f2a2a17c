services:
  web:
    image: web:2
    command: run --fast
    ports: ["8080:80"]
    environment: {B: two, C: !reset null, D: 4}
    volumes: ["./b:/conf:ro"]
    dns: !override [2.2.2.2]
    depends_on:
      db: {condition: service_started, restart: true}
    healthcheck: {test: "true"}
    cap_add: !reset []
  db:
    ports: !reset []
