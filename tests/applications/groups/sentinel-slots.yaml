# The judge merges this with slots.yaml.
services:
  sentinel:
    extends: {file: sentinel.yaml, service: sentinel}
    hostname: "sentinel{{.Task.Slot}}"
    volumes: [sentinel:/data]
    depends_on: [db]
    deploy: {replicas: 3}
volumes:
  sentinel: {name: "sentinel{{.Task.Slot}}"}
