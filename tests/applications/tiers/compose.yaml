# Three services with one image. Each page names the releases of the `web` and of the `api` that have made it.
x-app: &app
  image: cluster.local/tiers:${RELEASE}
  working_dir: /code
  volumes: ["./code:/code:ro", "${SYSTEM}:/usr:ro", "${CACHE}:${CACHE}:ro"]

services:
  api:
    <<: *app
    command: gunicorn --preload --bind :8000 tiers:api
    deploy: {replicas: 2}
  web:
    <<: *app
    command: gunicorn --preload --bind :8000 tiers:${WEB_APPLICATION}
    depends_on: [api]
    deploy: {replicas: 2}
    x-https: {host: "${SITE}", port: 8000}
  worker:
    <<: *app
    command: python -m ${WORKER_MODULE}
    init: true
    depends_on: [web]
