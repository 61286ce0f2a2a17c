services:
  app:
    image: cluster.local/shop:${RELEASE}
    command: nginx
    environment: [FAULT]
    restart: always
    deploy: {replicas: 2}
    volumes: ["./nginx.conf:/etc/nginx/conf.d/default.conf:ro"]
    x-https: {host: "${SITE}", port: 8000}
