services:
  web:
    build: .
    image: jobs-app
    env_file: app.env
    ports:
      - "8004:8000"
    depends_on:
      migrate:
        condition: service_completed_successfully
  worker:
    image: jobs-app
    command: python3 app.py work
    env_file: app.env
    restart: on-failure
    depends_on:
      migrate:
        condition: service_completed_successfully
  migrate:
    image: jobs-app
    command: python3 app.py migrate
    env_file: app.env
    restart: "no"
    depends_on:
      db:
        condition: service_healthy
  db:
    image: 127.0.0.1:9/postgres
    environment:
      POSTGRES_PASSWORD_FILE: /run/secrets/db_password
    secrets:
      - db_password
    volumes:
      - ./pgdata:/var/lib/postgresql/data
    healthcheck:
      test: ["CMD", "pg_isready", "-h", "127.0.0.1"]
      interval: 2s
      retries: 90

secrets:
  db_password:
    file: ./db_password.txt
