services:
  app:
    image: cluster.local/shop:${RELEASE}
    command: gunicorn --bind :8000 --threads 32 wsgi
    environment: [FAULT]
    restart: always
    volumes: ["data:/data"]
    x-https: {host: "${SITE}", port: 8000}
volumes:
  data:
