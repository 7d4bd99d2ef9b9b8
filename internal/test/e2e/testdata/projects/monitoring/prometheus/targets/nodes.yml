- targets: ["exporter:9100"]
  labels:
    config: v1
