services:
  web:
    image: web
    build: .
    container_name: web
    isolation: default
    restart: always
    depends_on: [db]
    ports:
      - 127.0.0.1:80:80
    networks:
      lan: {ipv4_address: 10.0.0.2}
    logging: {driver: gelf, options: {gelf-address: "udp://x"}}
    x-gate-timout: 1m
    configs:
      - {source: motd, mode: 440}
    blkio_config: {weight: 300}
    deploy:
      restart_policy: {delay: 1s}
      resources: {reservations: {devices: [{capabilities: [gpu]}]}}
  db:
    image: db
    environment: [X=$MISSING]
    network_mode: bridge
    healthcheck: {test: "true"}
    pull_policy: daily
    platform: linux/arm/v7
  job:
    image: job
    depends_on:
      once: {condition: service_completed_successfully}
      db: {condition: service_healthy}
      web: {condition: service_healthy}
      gone: {condition: service_started, required: false}
  once:
    image: once
networks:
  lan:
    driver: bridge
    ipam: {config: [{subnet: 10.0.0.0/24, gateway: 10.0.0.1}]}
volumes:
  unused: {driver: nfs}
configs:
  motd: {content: hello}
models:
  llm: {model: x}
