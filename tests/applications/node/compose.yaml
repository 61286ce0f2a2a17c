services:
  app:
    image: cluster.local/shop:${RELEASE}
    command: npm start
    environment: [FAULT]
    restart: always
    deploy: {replicas: 2}
    x-https: {host: "${SITE}", port: 8000}
