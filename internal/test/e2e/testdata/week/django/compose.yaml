x-app: &app
  build:
    context: .
    args: [REGISTRY]
  env_file: .env
  restart: unless-stopped
  volumes:
    - media:/app/media
  depends_on:
    migrate:
      condition: service_completed_successfully
    rabbitmq:
      condition: service_started

services:
  web:
    <<: *app
    ports:
      - "8000:8000"
    deploy:
      labels:
        shoal.http: django.test

  worker:
    <<: *app
    command: celery -A notes.tasks worker --concurrency 1

  beat:
    <<: *app
    command: celery -A notes.tasks beat
    volumes: []

  migrate:
    <<: *app
    command: python manage.py migrate
    restart: "no"
    depends_on:
      db:
        condition: service_healthy

  db:
    image: ${REGISTRY}/postgres:15
    restart: unless-stopped
    env_file: .env
    healthcheck:
      test: ["CMD-SHELL", "pg_isready -U $$POSTGRES_USER"]
      interval: 10s
      timeout: 5s
      retries: 5
      start_period: 60s
    volumes:
      - db:/var/lib/postgresql/data

  rabbitmq:
    image: ${REGISTRY}/rabbitmq:3
    hostname: rabbitmq
    restart: unless-stopped
    volumes:
      - rabbitmq:/var/lib/rabbitmq

volumes:
  media:
  db:
  rabbitmq:
