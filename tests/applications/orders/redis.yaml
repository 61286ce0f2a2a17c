# The first release of the image is Redis, and the second one Valkey, whose files Redis can't read.
services:
  app:
    image: cluster.local/shop:1
  db:
    image: cluster.local/database:${RELEASE}
    command: sh -c 'exec $$PRODUCT-server --dir /srv --protected-mode no'
    healthcheck: {test: '$$PRODUCT-cli ping && test ${FAULT} = none', interval: 2s, start_period: 5s}
