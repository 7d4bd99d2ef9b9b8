FROM debian:12-slim
RUN apt-get update \
 && apt-get install -y --no-install-recommends postgresql patroni python3-etcd etcd-server haproxy curl \
 && rm -rf /var/lib/apt/lists/* \
 && ln -s /usr/lib/postgresql/*/bin /usr/local/postgresql \
 && mkdir /data && chown postgres: /data
COPY etc /etc/
COPY bin /usr/local/bin/
ENV PATH=/usr/local/postgresql:$PATH
USER postgres
