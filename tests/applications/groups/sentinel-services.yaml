# The judge merges this with services.yaml.
services:
  sentinel1: &sentinel
    extends: {file: sentinel.yaml, service: sentinel}
    hostname: sentinel1
    volumes: [sentinel1:/data]
    depends_on: [db1, db2, db3]
  sentinel2: {<<: *sentinel, hostname: sentinel2, volumes: [sentinel2:/data]}
  sentinel3: {<<: *sentinel, hostname: sentinel3, volumes: [sentinel3:/data]}
volumes: {sentinel1: , sentinel2: , sentinel3: }
