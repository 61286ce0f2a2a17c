services:
  base:
    image: base
    environment: {A: 1, B: 1}
    labels: [from=base]
  web:
    extends: base
    environment: {B: 2}
  api:
    extends: {file: sub/common.yml, service: app}
    command: api
