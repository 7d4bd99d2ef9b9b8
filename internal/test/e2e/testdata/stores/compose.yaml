# Only the intervals differ from the defaults, so that the test does not wait for minutes.
x-replicated: &replicated
  labels: {shoal.copies: "2", shoal.copies.every: 3s, shoal.copies.failover: 5s}

services:
  postgres:
    image: 127.0.0.1:9/postgres
    environment: [POSTGRES_PASSWORD=example, PGPASSWORD=example, RELEASE]
    volumes: ["postgres:/var/lib/postgresql/data"]
  redis:
    image: 127.0.0.1:9/redis
    command: [redis-server, --appendonly, "yes"]
    environment: [RELEASE]
    volumes: ["redis:/data"]
  sqlite:
    image: 127.0.0.1:9/debian
    # An open connection keeps the write-ahead log, as that of an application does.
    command:
      - sh
      - -c
      - >-
        mkfifo /tmp/input;
        exec sqlite3 -cmd '.timeout 10000' -cmd 'pragma journal_mode=wal' -cmd 'create table if not exists notes(note)'
        /data/app.db <>/tmp/input
    stop_signal: SIGKILL
    environment: [RELEASE]
    volumes: ["sqlite:/data"]
  rabbitmq:
    image: 127.0.0.1:9/rabbitmq
    profiles: [rabbitmq]
    environment: [RELEASE]
    volumes: ["rabbitmq:/var/lib/rabbitmq"]

volumes:
  postgres: *replicated
  redis: *replicated
  sqlite: *replicated
  rabbitmq: *replicated
