version: "3.8"
x-logging:
  &logging
  logging:
    driver: json-file
    options: {max-size: 10m, max-file: 3}
x-env: &env
  TZ: Europe/Berlin
  LEVEL: info
x-labels: &labels {team: red}
services:
  one:
    <<: *logging
    image: busybox
    environment:
      <<: *env
      LEVEL: debug
      ANSWER: yes
      SWITCH: on
      NORWAY: no
      CLOCK: 22:22
      VERSION: 1.10
      NOTHING: ""
    labels: *labels
    ports:
      - 22:22
  two:
    <<: [*logging, {image: other, stop_signal: SIGINT}]
    image: busybox
    restart: no
    environment: *env
