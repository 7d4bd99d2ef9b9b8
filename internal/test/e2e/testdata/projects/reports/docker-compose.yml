version: "3.8"

x-database: &database
  PGHOST: db
  PGUSER: postgres
  PGPASSWORD: example

services:
  db:
    image: 127.0.0.1:9/postgres
    restart: always
    shm_size: 128mb
    environment:
      POSTGRES_PASSWORD: example
    ports:
      - 0.0.0.0:5402:5432
    volumes:
      - ./pgdata:/var/lib/postgresql/data
      - ./init.sql:/docker-entrypoint-initdb.d/init.sql
    healthcheck:
      test: ["CMD-SHELL", "pg_isready -h 127.0.0.1 -U postgres"]
      interval: 2s
      retries: 90
  migrate:
    image: 127.0.0.1:9/postgres
    command: psql -v ON_ERROR_STOP=1 -f /migrations/views.sql
    environment: *database
    volumes:
      - ./migrations:/migrations:ro
    depends_on:
      db:
        condition: service_healthy
  web:
    build: ./web
    restart: always
    init: true
    environment: *database
    ports:
      - 8002:8000
    depends_on:
      migrate:
        condition: service_completed_successfully
