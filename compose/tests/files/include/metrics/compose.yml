name: metrics
services:
  scraper:
    image: scraper:${SCRAPER_TAG}
    volumes: ["./rules:/rules"]
    networks: [metrics]
networks: {metrics: }
