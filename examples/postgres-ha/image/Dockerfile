# The volumes have data of PostgreSQL 15 and of etcd's v2 API. Migrate both before you change these versions.
FROM debian:12-slim
RUN apt-get update \
 && apt-get install -y --no-install-recommends postgresql-15 patroni python3-etcd etcd-server haproxy curl \
 && rm -rf /var/lib/apt/lists/* \
 && ln -s /usr/lib/postgresql/15/bin /usr/local/postgresql \
 && mkdir /data && chown postgres: /data
COPY etc /etc/
COPY bin /usr/local/bin/
ENV PATH=/usr/local/postgresql:$PATH
USER postgres
