# A database with its volume, what has to be done to it first, and its load: one after the other.
x-client: &client
  image: 127.0.0.1:9/postgres
  environment: {PGHOST: database, PGUSER: postgres, PGDATABASE: postgres}
  secrets: [password]

services:
  database:
    image: 127.0.0.1:9/postgres
    command: [postgres, -c, config_file=/etc/postgresql.conf]
    environment: {POSTGRES_PASSWORD_FILE: /run/secrets/password}
    secrets: [password]
    configs: [{source: postgres, target: /etc/postgresql.conf}]
    volumes: [data:/var/lib/postgresql/data]
    ports: ["5432:5432"]
    stop_signal: SIGINT
    stop_grace_period: 20s
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1, -U, postgres], interval: 1h, start_period: 1h, start_interval: 1s}
    deploy:
      placement: {constraints: [node.labels.disk == ssd]}
      update_config: {order: stop-first, monitor: 500ms}
  schema:
    <<: *client
    command: [sh, -c, 'PGPASSWORD="$$(cat /run/secrets/password)" exec pgbench --initialize --scale 1 --quiet']
    depends_on: {database: {condition: service_healthy}}
    deploy:
      mode: replicated-job
      placement: {constraints: [node.labels.disk != ssd]}
      restart_policy: {condition: on-failure, max_attempts: 2}
  load:
    <<: *client
    command: [sh, -c, 'PGPASSWORD="$$(cat /run/secrets/password)" exec pgbench --client 4 --transactions @TRANSACTIONS@']
    depends_on: {schema: {condition: service_completed_successfully}}
    deploy:
      mode: replicated-job
      placement: {constraints: [node.labels.disk != ssd]}
      restart_policy: {condition: none}

volumes:
  data:

secrets:
  password: {file: ./password}

configs:
  postgres:
    content: |
      max_connections = ${MAX_CONNECTIONS:-50}
      shared_buffers = 32MB
      jit = off
      dynamic_shared_memory_type = mmap
      hba_file = '/var/lib/postgresql/data/pg_hba.conf'
      ident_file = '/var/lib/postgresql/data/pg_ident.conf'
      data_directory = '/var/lib/postgresql/data'
