FROM debian:13-slim AS etcd
RUN apt-get update && apt-get install -y --no-install-recommends etcd-server etcd-client
USER etcd

FROM debian:13-slim AS patroni
# Patroni creates the database itself, so the one that the package has created is removed.
RUN apt-get update \
    && apt-get install -y --no-install-recommends patroni python3-etcd postgresql-17 curl \
    && pg_dropcluster 17 main
USER postgres
