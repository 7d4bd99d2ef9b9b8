name: team-wiki

services:
  proxy:
    image: 127.0.0.1:9/nginx
    configs:
      - source: proxy
        target: /etc/nginx/conf.d/proxy.conf
    depends_on:
      - pages
  pages:
    image: 127.0.0.1:9/nginx
    volumes:
      - ./nginx.conf:/etc/nginx/nginx.conf:ro
      - ./site:/srv/site:ro
      - /srv/uploads
  status:
    image: 127.0.0.1:9/redis
    profiles: [tools]
    ports:
      - "0.0.0.0:6310:6379"
  debug:
    image: 127.0.0.1:9/not-available
    profiles: [debug]

configs:
  proxy:
    content: |
      server {
          listen 80;
          add_header X-Environment "${ENVIRONMENT:?set it in .env}";
          location / {
              proxy_pass http://pages;
          }
      }
