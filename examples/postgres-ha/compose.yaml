# PostgreSQL with automatic failover, on three nodes or more. Applications connect to primary:5432.

x-image: &image
  build: image
  init: true

services:
  # Elects the primary.
  etcd:
    <<: *image
    command: start-etcd
    hostname: "etcd-{{.Task.Slot}}"
    networks: [members]
    volumes:
      - etcd:/data
    healthcheck:
      test: curl --fail --silent --show-error http://127.0.0.1:2379/health
      interval: 3s
      retries: 40            # an election must not restart the members
    deploy:
      replicas: 3
      labels:
        shoal.apart: etcd    # different nodes, and one restart at a time

  # Patroni runs PostgreSQL as the primary or as a standby.
  postgres:
    <<: *image
    command: start-patroni
    hostname: "postgres-{{.Task.Slot}}"
    networks: [members]
    secrets: [db_password]
    environment:
      PATRONI_SUPERUSER_PASSWORD: secret://db_password
      PATRONI_REPLICATION_PASSWORD: secret://db_password
    volumes:
      - postgres:/data
    healthcheck:
      test: check-postgres
      interval: 3s
      retries: 200           # a standby may need time to follow a new primary
      start_period: 1h       # a new standby first copies the database
    stop_grace_period: 1m
    deploy:
      replicas: 3
      labels:
        shoal.apart: postgres

  # HAProxy forwards each connection to the current primary.
  primary:
    <<: *image
    command: haproxy -f /etc/haproxy/haproxy.cfg
    networks: [default, members]
    deploy:
      replicas: 2
      labels:
        shoal.apart: primary

networks:
  members:                   # keep applications out: etcd and Patroni's API have no password

volumes:                     # one for each replica
  etcd:
    name: "${COMPOSE_PROJECT_NAME}_etcd-{{.Task.Slot}}"
    labels:
      shoal.home: "true"
  postgres:
    name: "${COMPOSE_PROJECT_NAME}_postgres-{{.Task.Slot}}"
    labels:
      shoal.home: "true"

secrets:
  db_password:
    file: db_password.txt
