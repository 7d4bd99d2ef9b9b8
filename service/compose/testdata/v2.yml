version: "2.4"
services:
  web:
    image: nginx:${TAG}
    mem_limit: 128m
    mem_reservation: 64m
    cpus: 0.25
    pids_limit: 50
    scale: 2
    restart: unless-stopped
    tmpfs:
      - /tmp:size=16m,mode=1777
      - /run
    ports:
      - "8080:80"
    depends_on:
      cache:
        condition: service_healthy
    links: [cache]
    group_add: ["1000"]
    dns_opt: ["ndots:1"]
  cache:
    image: redis
    healthcheck:
      test: redis-cli ping
networks:
  default:
    driver: overlay
    ipam:
      config:
        - subnet: 10.5.0.0/24
          ip_range: 10.5.0.128/25
          gateway: 10.5.0.254
          aux_addresses: {host1: 10.5.0.5}
