global:
  scrape_interval: 1s
scrape_configs:
  - job_name: node
    file_sd_configs:
      - files: [targets/*.yml]
