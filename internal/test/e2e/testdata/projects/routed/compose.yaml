services:
  site:
    image: 127.0.0.1:9/nginx
    volumes:
      - ./nginx.conf:/etc/nginx/nginx.conf:ro
      - ./site:/srv/site:ro
    labels:
      - traefik.enable=true
      - traefik.http.routers.site.rule=Host(`shop.test`)
      - traefik.http.routers.site.entrypoints=web
      - traefik.http.services.site.loadbalancer.server.port=80
  files:
    image: 127.0.0.1:9/nginx
    volumes:
      - ./nginx.conf:/etc/nginx/nginx.conf:ro
      - ./uploads:/srv/uploads
    labels:
      traefik.enable: "true"
      traefik.http.routers.files.rule: Host(`shop.test`) && PathPrefix(`/files`)
      traefik.http.routers.files.entrypoints: web
      traefik.http.routers.files.middlewares: strip-files
      traefik.http.middlewares.strip-files.stripprefix.prefixes: /files
