services:
  app:
    image: cluster.local/shop:${RELEASE}
    command: celery --app jobs worker --concurrency 4 --pidfile /tmp/celery.pid
    environment: [FAULT, WEBHOOK]
    restart: always
    deploy: {replicas: 2}
    depends_on: [queue]
  beat:
    image: cluster.local/shop:${RELEASE}
    command: celery --app jobs beat --schedule /tmp/schedule --pidfile /tmp/celery.pid
    environment: [FAULT, WEBHOOK]
    restart: always
    depends_on: [queue]
  queue:
    image: cluster.local/redis
    restart: always
    deploy:
      placement: {constraints: [node.role == manager]}
