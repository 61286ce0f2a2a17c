services:
  app:
    image: cluster.local/shop:${RELEASE}
    command: uvicorn --host 0.0.0.0 main:app
    environment: [FAULT]
    restart: always
    volumes: ["data:/data"]
    x-https: {host: "${SITE}", port: 8000}
volumes:
  data:
