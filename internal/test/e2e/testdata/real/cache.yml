# A cache with a password and a disk of its own, and its benchmark on another node.
services:
  redis:
    image: 127.0.0.1:9/redis
    command: [sh, -c, 'exec redis-server /etc/redis.conf --requirepass "$$(cat /run/secrets/password)"']
    secrets: [password]
    configs: [{source: redis, target: /etc/redis.conf}]
    volumes: [data:/data]
    ports: ["6379:6379"]
    sysctls: {net.core.somaxconn: "1024"}
    ulimits: {nofile: 10000}
    healthcheck:
      test: [CMD-SHELL, 'REDISCLI_AUTH="$$(cat /run/secrets/password)" redis-cli ping | grep -q PONG']
      interval: 1h
      start_period: 1h
      start_interval: 1s
    deploy:
      placement: {constraints: [node.labels.disk == ssd]}
      resources: {limits: {memory: 256M}}
      update_config: {order: stop-first, monitor: 500ms}
  bench:
    image: 127.0.0.1:9/redis
    command: [sh, -c, 'redis-benchmark -h redis -a "$$(cat /run/secrets/password)" -t set,get,incr -n @REQUESTS@ -c 20 --csv']
    secrets: [password]
    depends_on: {redis: {condition: service_healthy}}
    deploy:
      mode: replicated-job
      placement: {constraints: [node.labels.disk != ssd]}
      restart_policy: {condition: none}

volumes:
  data:

secrets:
  password: {file: ./password}

configs:
  redis:
    content: |
      dir /data
      appendonly yes
      protected-mode no
