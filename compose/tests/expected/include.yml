name: shop
services:
  scraper:
    deploy:
      replicas: 2
    image: scraper:3
    networks:
      metrics: {}
    volumes:
      - source: /project/include/metrics/rules
        target: /rules
        type: bind
  web:
    depends_on:
      scraper:
        condition: service_started
        required: true
    image: web
    networks:
      default: {}
networks:
  default: null
  metrics: null
