# A proxy on every node, and pages behind it: what stacks for a proxy that reads labels look like.
version: "3.8"

x-quick: &quick
  order: start-first
  monitor: 500ms
  failure_action: rollback

x-nginx: &nginx
  image: 127.0.0.1:9/nginx
  stop_signal: SIGQUIT
  stop_grace_period: 10s
  healthcheck: {test: [CMD, curl, -fsS, "http://127.0.0.1/health"], interval: 2s, timeout: 10s, retries: 20}
  logging: {driver: json-file, options: {max-size: 1m}}

services:
  proxy:
    <<: *nginx
    ports: ["8080:80"]
    healthcheck: {test: [CMD, curl, -fsS, "http://127.0.0.1/health"], interval: 6s, timeout: 10s, retries: 20}
    configs: [{source: proxy, target: /etc/nginx/conf.d/default.conf}]
    networks: [edge]
    deploy:
      mode: global
      update_config: *quick
  pages:
    <<: *nginx
    configs:
      - {source: pages, target: /etc/nginx/conf.d/default.conf}
      - {source: page, target: /usr/share/nginx/html/index.html}
    networks: [edge]
    deploy:
      replicas: 3
      update_config: *quick
      placement: {preferences: [{spread: node.id}]}
      labels:
        traefik.enable: "true"
        traefik.http.routers.pages.rule: Host(`pages.example.org`)
        traefik.http.services.pages.loadbalancer.server.port: "80"

networks:
  edge:
    driver: overlay

configs:
  proxy: {file: ./proxy.conf}
  pages: {file: ./pages.conf}
  page: {file: ./page.html, template_driver: golang}
