scope: postgres

restapi:
  listen: 0.0.0.0:8008

# The service's virtual IP never changes, and reaches only members that are up.
# This is version 2 of etcd's API. With etcd3, Patroni 3.0 hangs if it connects while a new
# etcd cluster is still negotiating its version.
etcd:
  hosts: [etcd:2379]
  use_proxies: true

bootstrap:
  # After the first start, change these settings with patronictl edit-config.
  dcs:
    ttl: 20                        # seconds until a lost primary is replaced
    loop_wait: 2
    retry_timeout: 6
    synchronous_mode: true         # only a standby that has every commit is promoted
    synchronous_mode_strict: true  # without a standby, commits wait
    postgresql:
      use_pg_rewind: true          # a former primary returns as a standby
      parameters:
        max_slot_wal_keep_size: 4GB
        wal_keep_size: 512MB
        wal_receiver_timeout: 10s
        wal_sender_timeout: 10s
  initdb:
    - encoding: UTF8
    - locale: C.UTF-8
    - data-checksums

postgresql:
  listen: 0.0.0.0:5432
  data_dir: /data/postgres
  pgpass: /tmp/pgpass
  authentication:
    superuser:
      username: postgres
    replication:
      username: replicator
  parameters:
    unix_socket_directories: /tmp
  pg_hba:
    - local all all peer
    - host all all all scram-sha-256
    - host replication replicator all scram-sha-256
