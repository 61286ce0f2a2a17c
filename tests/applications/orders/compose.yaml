# The judge merges in one of the other files as the database, and FRAMEWORK chooses the code that talks to it.
services:
  app:
    image: cluster.local/shop:${RELEASE}
    command: gunicorn --preload --bind :8000 wsgi:application
    environment: [FRAMEWORK, DATABASE_URL]
    restart: always
    x-https: {host: "${SITE}", port: 8000}
    depends_on:
      db: {condition: service_healthy}
  db:
    user: nobody
    restart: always
    volumes: ["data:/srv"]
    healthcheck: {interval: 5s, start_period: 1m, start_interval: 1s}
volumes:
  data:
