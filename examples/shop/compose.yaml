x-app: &app                          # shared by all services except db
  build: app
  init: true
  environment:
    PGHOST: db
    PGUSER: postgres
    PGPASSWORD: secret://db_password # a secret as a variable
    PGCONNECT_TIMEOUT: 10
  secrets: [db_password]
  depends_on:
    migrate: {condition: service_completed_successfully}

services:
  web:
    <<: *app
    volumes: ["uploads:/uploads"]
    mem_limit: 128m
    healthcheck:
      test: wget -qO- http://127.0.0.1:8000/?health
      start_interval: 1s
      start_period: 30s
    deploy:
      replicas: 2
      labels:
        shoal.http: ${DOMAIN:-shop.test} # reverse proxy and HTTPS
  worker:
    <<: *app
    command: worker
    volumes: ["uploads:/uploads"]
    scale: ${WORKERS:-1}
  migrate:                           # runs before each new version starts
    <<: *app
    command: psql -v ON_ERROR_STOP=1 --single-transaction -f /schema.sql
    restart: "no"
    depends_on:
      db: {condition: service_healthy}
  report:
    <<: *app
    command: psql -Atc "SELECT 'Orders so far:', count(*) FROM orders" -F " "
    deploy:
      mode: replicated-job
      labels:
        shoal.schedule: "0 3 * * *"  # cron job, at 03:00 UTC
  db:
    image: postgres:17
    environment:
      POSTGRES_PASSWORD_FILE: /run/secrets/db_password
    secrets: [db_password]
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck:
      test: pg_isready -h 127.0.0.1 -U postgres
      start_interval: 1s
      start_period: 2m

volumes:                             # HA=true replicates them, and needs three managers
  data:
    labels: {shoal.ha: "${HA:-false}"}
  uploads:                           # several containers may write to it
    labels: {shoal.ha: "${HA:-false}", shoal.overlap: "true"}

secrets:
  db_password:
    environment: DB_PASSWORD
