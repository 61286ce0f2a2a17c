# Like most applications, it migrates when it starts, and its file doesn't say what it depends on.
services:
  app:
    command: sh -ec 'until /usr/lib/postgresql/15/bin/pg_isready -h db; do sleep 1; done; python -m ${MIGRATE}; exec gunicorn --preload --bind :8000 wsgi:application'
    environment: [FAULT]
    depends_on: !reset {}
