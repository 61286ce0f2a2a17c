name: shop
services:
  api:
    command: api
    environment:
      COMMON: "1"
    image: common
    networks:
      default: {}
    restart: always
    volumes:
      - source: /project/extends/sub/data
        target: /data
        type: bind
  base:
    environment:
      A: "1"
      B: "1"
    image: base
    labels:
      from: base
    networks:
      default: {}
  web:
    environment:
      A: "1"
      B: "2"
    image: base
    labels:
      from: base
    networks:
      default: {}
networks:
  default: null
