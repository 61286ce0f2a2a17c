name: shop
services:
  web:
    command: echo $$HOME hello world
    deploy:
      replicas: "2"
    environment:
      HASH: $$2y$$05$$oZcj4GgdSFEYNCH0EH
      JSON: "{\"a\": {}}"
      NAME: world
      NOT_THERE: null
      URL: "http://world:8080/?a=$$1"
    hostname: web-deep
    image: docker.io/web:1.2
    networks:
      default: {}
    ports:
      - mode: ingress
        protocol: tcp
        published: "8080"
        target: 80
networks:
  default: null
