include:
  - metrics/compose.yml
services:
  web:
    image: web
    depends_on: [scraper]
  scraper:
    deploy: {replicas: 2}
