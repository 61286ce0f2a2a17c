services:
  web:
    image: ${REGISTRY:-docker.io}/web:${TAG:?say which}
    command: echo $$HOME ${GREETING-hello} $NAME
    hostname: ${UNSET:+never}${NAME:+web}-${EMPTY:-${FALLBACK:-deep}}
    environment:
      - NAME
      - NOT_THERE
      - HASH=${HASH:-$2y$05$oZcj4GgdSFEYNCH0EH}
      - URL=http://${NAME}:${PORT}/?a=$$1
      - "JSON=${JSON:-{\"a\": {}}}"
    ports:
      - ${PORT}:80
    deploy:
      replicas: ${REPLICAS}
