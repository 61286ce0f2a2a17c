services:
  web:
    image: web:1
    command: [run]
    ports: ["80:80", "443:443"]
    environment: [A=1, B=2, C=3]
    volumes: ["data:/data", "./a:/conf"]
    dns: [1.1.1.1]
    depends_on: [db]
    healthcheck: {test: [CMD, a], retries: 2}
    cap_add: [SYS_TIME]
  db:
    image: db:1
    ports: ["5432:5432"]
volumes: {data: }
