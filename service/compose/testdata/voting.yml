version: "3.13"
services:
  redis:
    image: redis:alpine
    networks:
      - frontend
    deploy:
      replicas: 1
      update_config:
        parallelism: 2
        delay: 10s
      restart_policy:
        condition: on-failure
  db:
    image: postgres:15-alpine
    environment:
      POSTGRES_USER: "postgres"
      POSTGRES_PASSWORD_FILE: /run/secrets/db_password
    secrets:
      - db_password
    volumes:
      - db-data:/var/lib/postgresql/data
    networks:
      - backend
    healthcheck:
      test: ["CMD-SHELL", "pg_isready -U postgres"]
      interval: 5s
      timeout: 3s
      retries: 10
      start_period: 20s
    deploy:
      placement:
        constraints: [node.role == manager]
  vote:
    image: example/vote:${VOTE_TAG:-1.0}
    ports:
      - 5000:80
    networks:
      - frontend
    depends_on:
      - redis
    deploy:
      replicas: 2
      update_config:
        parallelism: 2
        order: start-first
        failure_action: rollback
      rollback_config:
        parallelism: 0
        order: stop-first
      restart_policy:
        condition: on-failure
        delay: 5s
        max_attempts: 3
        window: 120s
  result:
    image: example/result
    command: ["--verbose", "--port", "80"]
    ports:
      - "5001:80/tcp"
    networks:
      - backend
    depends_on:
      - db
  worker:
    image: example/worker
    entrypoint: /usr/bin/worker --queue "a b"
    networks:
      frontend:
        aliases:
          - votes
          - tally
      backend: {}
    stop_grace_period: 1m30s
    stop_signal: SIGUSR1
    deploy:
      mode: replicated
      replicas: 1
      labels: [APP=VOTING, "empty="]
      placement:
        constraints: [node.labels.zone != c]
        preferences:
          - spread: node.labels.zone
        max_replicas_per_node: 2
      resources:
        limits:
          cpus: "0.50"
          memory: 50M
          pids: 100
        reservations:
          cpus: "0.1"
          memory: 20M
          generic_resources:
            - discrete_resource_spec:
                kind: gpu
                value: 2
networks:
  frontend:
  backend:
    internal: true
volumes:
  db-data:
secrets:
  db_password:
    file: ./db_password.txt
