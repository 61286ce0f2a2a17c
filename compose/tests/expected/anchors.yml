name: shop
services:
  one:
    environment:
      ANSWER: "yes"
      CLOCK: "22:22"
      LEVEL: debug
      NORWAY: "no"
      NOTHING: ""
      SWITCH: "on"
      TZ: Europe/Berlin
      VERSION: "1.10"
    image: busybox
    labels:
      team: red
    logging:
      driver: json-file
      options:
        max-file: 3
        max-size: 10m
    networks:
      default: {}
    ports:
      - mode: ingress
        protocol: tcp
        published: "22"
        target: 22
  two:
    environment:
      LEVEL: info
      TZ: Europe/Berlin
    image: busybox
    logging:
      driver: json-file
      options:
        max-file: 3
        max-size: 10m
    networks:
      default: {}
    restart: "no"
    stop_signal: SIGINT
networks:
  default: null
