version: "3.7"
x-logging: &logging
  driver: local
  options:
    max-size: 5m
x-deploy: &small
  resources:
    limits:
      memory: 128M
  restart_policy:
    condition: any
    delay: 2s
services:
  node-exporter:
    image: prom/node-exporter:v1.8.1
    command: --path.procfs=/host/proc --collector.filesystem.mount-points-exclude='^/(sys|proc)($$|/)'
    volumes:
      - type: bind
        source: /proc
        target: /host/proc
        read_only: true
        bind:
          propagation: rslave
      - /:/rootfs:ro,rslave
    logging: *logging
    deploy:
      <<: *small
      mode: global
  prometheus:
    image: prom/prometheus:v2.53.0
    configs:
      - source: prometheus
        target: /etc/prometheus/prometheus.yml
    volumes: [metrics:/prometheus]
    logging: *logging
    ports: ["9090:9090"]
    healthcheck:
      test: wget -q --spider http://localhost:9090/-/healthy || exit 1
      interval: 1m
    deploy:
      <<: *small
      placement:
        constraints: [node.labels.monitoring == true]
  grafana:
    image: grafana/grafana:11.1.0
    secrets:
      - source: admin
        target: grafana_admin
        uid: "472"
        gid: "0"
        mode: 0400
      - shared_key
    networks:
      default:
      shared:
        aliases: [dashboards]
    healthcheck:
      disable: true
    deploy:
      <<: *small
  cleanup:
    image: busybox
    command: ["sh", "-c", "echo done"]
    deploy:
      mode: global-job
  report:
    image: busybox
    deploy:
      mode: replicated-job
      replicas: 4
networks:
  shared:
    external: true
    name: shared_net
volumes:
  metrics:
    name: prometheus_metrics
  unused:
secrets:
  admin:
    file: ./db_password.txt
    name: grafana_admin_v1
  shared_key:
    external: true
configs:
  prometheus:
    file: ./dynamic.yml
