x-http: &http
  shoal.http.tls: "off"

services:
  web:
    image: registry.example.com/shop/web:${WEB:-1.4.2}
    depends_on: [api]
    environment: {API_URL: "http://api", LOG_LEVEL: info, SESSION_SECRET: not-a-real-secret}
    deploy:
      replicas: 3
      labels: {<<: *http, shoal.http: shop.example.com}
      resources: {limits: {memory: 32M}}
      update_config: {order: start-first}
  api:
    image: registry.example.com/shop/api:2.8.0
    depends_on: [db, search]
    deploy:
      replicas: 2
      labels: {<<: *http, shoal.http: api.example.com}
  orders:
    image: registry.example.com/shop/orders:${ORDERS:-0.9.1}
    depends_on: [db]
    environment: {CRASH_AFTER: "${CRASH_AFTER:-}"}
    ports: ["8081:80"]
    deploy:
      replicas: 2
      update_config: {order: start-first}
  search:
    image: registry.example.com/shop/search:3.1
    ports: ["9200:80"]
    volumes: ["index:/data"]
  db:
    image: registry.example.com/shop/postgres:17
    ports: ["127.0.0.1:5432:80"]
    volumes: ["data:/data"]
  invoices:
    image: registry.example.com/shop/invoices:1.2
    depends_on: [db]
    deploy:
      mode: replicated-job
      labels: {shoal.schedule: "0 1 * * *"}

volumes:
  index:
  data:
