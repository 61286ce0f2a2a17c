services:
  db:
    image: ${IMAGE}
    command: sh -c 'echo stock >/data/index.html; exec httpd -f -p 80 -h /data'
    init: true
    volumes: [data:/data]
    networks: [back]
    healthcheck:
      test: wget -qO- http://127.0.0.1
      interval: 1s
  web:
    build:
      context: ../app
      args: [IMAGE]
    init: true
    environment: [VERSION]
    ports: ["8080:80"]
    networks: [default, back]
    depends_on:
      db: {condition: service_healthy}
  worker:
    image: ${IMAGE}
    command: sh -c 'echo working; exec sleep 600'
    init: true
volumes:
  data:
networks:
  back:
