# The stack of TestSoak. Release 0.3.0 deploys it first, so it uses no later features.
x-logging: &logging {driver: json-file, options: {max-size: 1m}}

services:
  web:
    image: 127.0.0.1:9/nginx
    ports: ["8080:80"]
    configs:
      - {source: nginx, target: /etc/nginx/conf.d/default.conf}
      - {source: page, target: /usr/share/nginx/html/index.html}
    stop_signal: SIGQUIT
    healthcheck: {test: [CMD, curl, -fsS, "http://127.0.0.1/"], interval: 5s, timeout: 10s, retries: 6}
    logging: *logging
    deploy:
      replicas: 3
      update_config: {order: start-first, parallelism: 2, monitor: 1s}
      labels: {shoal.http: shop.test}
  db:
    image: 127.0.0.1:9/postgres
    command: [postgres, -c, shared_buffers=32MB, -c, jit=off, -c, dynamic_shared_memory_type=mmap]
    environment: {POSTGRES_PASSWORD_FILE: /run/secrets/password}
    secrets: [password]
    configs: [{source: schema, target: /docker-entrypoint-initdb.d/schema.sql}]
    volumes: [data:/var/lib/postgresql/data]
    ports: ["5432:5432"]
    stop_signal: SIGINT
    stop_grace_period: 20s
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1, -U, postgres], interval: 5s, timeout: 10s, retries: 12}
    logging: *logging
    deploy:
      update_config: {order: stop-first, monitor: 1s}
      labels: {shoal.exclusive: "true", shoal.exclusive.lease: 30s}

volumes:
  data:
    labels: {shoal.copies: "2", shoal.copies.every: 30s}

secrets:
  password: {file: ./password}

configs:
  page: {file: ./page.html}
  nginx:
    content: |
      server {
        listen 80;
        root /usr/share/nginx/html;
      }
  schema:
    content: |
      CREATE TABLE orders (id integer PRIMARY KEY);
