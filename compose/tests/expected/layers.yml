name: shop
services:
  db:
    image: db:1
    networks:
      default: {}
  web:
    command: run --fast
    depends_on:
      db:
        condition: service_started
        required: true
        restart: true
    dns:
      - "2.2.2.2"
    environment:
      A: "1"
      B: two
      D: "4"
    healthcheck:
      retries: 2
      test: "true"
    image: web:2
    networks:
      default: {}
    ports:
      - mode: ingress
        protocol: tcp
        published: "80"
        target: 80
      - mode: ingress
        protocol: tcp
        published: "443"
        target: 443
      - mode: ingress
        protocol: tcp
        published: "8080"
        target: 80
    volumes:
      - source: data
        target: /data
        type: volume
      - read_only: true
        source: /project/layers/b
        target: /conf
        type: bind
networks:
  default: null
volumes:
  data: null
