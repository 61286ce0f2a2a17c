services:
  app:
    image: cluster.local/shop:${RELEASE}
    command: node .next/standalone/server.js
    environment: [FAULT, HOSTNAME=0.0.0.0, PORT=8000]
    restart: always
    deploy: {replicas: 2}
    x-https: {host: "${SITE}", port: 8000}
