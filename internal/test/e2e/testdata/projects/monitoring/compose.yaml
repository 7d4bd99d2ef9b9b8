services:
  prometheus:
    image: 127.0.0.1:9/prometheus
    container_name: prometheus
    command:
      - --config.file=/etc/prometheus/prometheus.yml
      - --storage.tsdb.path=/prometheus
    ports:
      - 9007:9090
    volumes:
      - ./prometheus:/etc/prometheus
      - prometheus_data:/prometheus
    restart: unless-stopped
  node-exporter:
    image: 127.0.0.1:9/node-exporter
    container_name: exporter
    command:
      - --collector.disable-defaults
      - --collector.textfile
      - --collector.textfile.directory=/textfiles
    volumes:
      - ./textfiles:/textfiles:ro
    read_only: true
    cap_drop:
      - ALL
    restart: unless-stopped

volumes:
  prometheus_data:
