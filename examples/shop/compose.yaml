x-app: &app                          # shared by web, worker and report
  build: app
  init: true
  environment:
    PGHOST: db
    PGUSER: postgres
    PGPASSWORD: secret://db_password # a secret as a variable
  secrets: [db_password]
  depends_on: [db]

services:
  web:
    <<: *app
    deploy:
      replicas: 3
      labels:
        shoal.http: ${DOMAIN:-shop.test} # reverse proxy and HTTPS
  worker:
    <<: *app
    command: worker
    scale: ${WORKERS:-1}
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
    volumes:
      - data:/var/lib/postgresql/data
      - ./schema.sql:/docker-entrypoint-initdb.d/schema.sql:ro
    healthcheck:
      test: pg_isready -h 127.0.0.1
      interval: 5s
      start_period: 2m

volumes:
  data:
    labels:
      shoal.copies: "2"              # replicate to a second node

secrets:
  db_password:
    environment: DB_PASSWORD
