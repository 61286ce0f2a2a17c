# The judge's client waits on each node. The file `writer` names the one that writes.
services:
  client:
    command: python3 -u /client/main.py write
    hostname: "${CLIENT_HOSTNAME}"
    environment: [SOFTWARE, POSTGRES_PASSWORD, PYTHONPYCACHEPREFIX=/tmp]
    volumes: [./client:/client:ro, "${NOTES}:/notes"]
    user: "0"
    stop_signal: SIGKILL
    restart: always
    deploy: {mode: global}
