# Three services, each with a volume. SOFTWARE chooses the file that describes a member.
services:
  db1: &db
    extends: {file: "${SOFTWARE}.yaml", service: db}
    hostname: db1
    volumes: [db1:/data]
  db2: {<<: *db, hostname: db2, volumes: [db2:/data]}
  db3: {<<: *db, hostname: db3, volumes: [db3:/data]}
volumes: {db1: , db2: , db3: }
