x-app: &app
  image: 127.0.0.1:9/nginx
  expose:
    - "80"
  volumes:
    - ./nginx.conf:/etc/nginx/nginx.conf:ro
    - uploads:/srv/uploads

services:
  haproxy:
    image: 127.0.0.1:9/haproxy
    ports:
      - "8006:80"
    volumes:
      - ./haproxy:/usr/local/etc/haproxy:ro
    depends_on:
      - app1
      - app2
  app1: *app
  app2: *app

volumes:
  uploads:
