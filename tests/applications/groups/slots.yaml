# One service, with a volume for each slot. SOFTWARE chooses the file that describes a member.
services:
  db:
    extends: {file: "${SOFTWARE}.yaml", service: db}
    hostname: "db{{.Task.Slot}}"
    volumes: [db:/data]
    deploy: {replicas: 3}
volumes:
  db: {name: "db{{.Task.Slot}}"}
