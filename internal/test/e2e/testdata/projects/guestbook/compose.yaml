services:
  web:
    image: 127.0.0.1:9/nginx
    ports:
      - "${WEB_PORT}:80"
    volumes:
      - ./nginx.conf:/etc/nginx/conf.d/default.conf:ro
      - ./public:/usr/share/nginx/html:ro
    depends_on:
      - api
    restart: unless-stopped
  api:
    image: 127.0.0.1:9/redis
    command: httpd -f -p 8000 -h /app
    init: true
    volumes:
      - ./api:/app
    depends_on:
      - redis
    restart: unless-stopped
  redis:
    image: 127.0.0.1:9/redis
    container_name: guestbook-redis
    command: redis-server --protected-mode no --appendonly yes --appendfsync always --maxmemory ${REDIS_MEMORY}
    volumes:
      - ./data:/data
    restart: unless-stopped
