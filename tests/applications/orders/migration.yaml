services:
  app:
    environment: [FAULT]
    depends_on:
      migrate: {condition: service_completed_successfully}
  migrate:
    image: cluster.local/shop:${RELEASE}
    command: python -m ${MIGRATE}
    environment: [DATABASE_URL]
    restart: "no"
    depends_on:
      db: {condition: service_healthy}
