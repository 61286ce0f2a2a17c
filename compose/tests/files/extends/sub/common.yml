services:
  root:
    image: ${IMAGE:-common}
    volumes: ["./data:/data"]
    env_file: common.env
  app:
    extends: {service: root}
    restart: always
