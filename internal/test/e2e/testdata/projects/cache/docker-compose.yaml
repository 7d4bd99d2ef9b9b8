services:
  primary:
    image: 127.0.0.1:9/redis
    container_name: redis-primary
    command: ["redis-server", "/usr/local/etc/redis/redis.conf"]
    ports:
      - "0.0.0.0:6305:6379"
    volumes:
      - ./redis.conf:/usr/local/etc/redis/redis.conf
      - ./data:/data
    sysctls:
      net.core.somaxconn: 1024
    security_opt:
      - no-new-privileges:true
    mem_limit: 256m
    restart: always
  replica:
    image: 127.0.0.1:9/redis
    command: redis-server --protected-mode no --replicaof upstream 6379
    links:
      - primary:upstream
    ports:
      - "0.0.0.0:6306:6379"
    restart: always
