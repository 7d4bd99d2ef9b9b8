# A proxy that finds the services by their labels.
version: "3.9"
services:
  proxy:
    image: traefik:v2.11
    command:
      - --providers.docker.swarmMode=true
      - --entrypoints.web.address=:80
    ports:
      - target: 80
        published: 80
        protocol: tcp
        mode: host
      - target: 443
        published: 443
        mode: host
      - "8080-8082:8080-8082"
      - "53:53/udp"
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock:ro
      - type: tmpfs
        target: /cache
        tmpfs:
          size: 1000000
      - type: volume
        source: certs
        target: /certs
        read_only: true
        volume:
          nocopy: true
      - /anonymous
    networks: [edge]
    configs:
      - source: dynamic
        target: /etc/traefik/dynamic.yml
        uid: "103"
        gid: "103"
        mode: 0440
      - plain
    deploy:
      mode: global
      endpoint_mode: dnsrr
      placement:
        constraints:
          - node.role == manager
      labels:
        traefik.enable: "true"
        traefik.http.routers.api.rule: Host(`proxy.example.com`) && PathPrefix(`/api`)
  app:
    image: registry.example.com:5000/team/app:2.1
    hostname: "{{.Service.Name}}-{{.Task.Slot}}"
    user: "1000:1000"
    working_dir: /srv
    read_only: true
    init: true
    tty: true
    stdin_open: true
    environment:
      - B=2
      - A=1
      - FROM_SHELL
      - UNSET_ANYWHERE
      - EMPTY=
    env_file:
      - app.env
    extra_hosts:
      - "somehost:162.242.195.82"
      - "otherhost:50.31.209.229"
    dns: [8.8.8.8, 9.9.9.9]
    dns_search: example.com
    cap_add: [NET_ADMIN, sys_time]
    cap_drop: [ALL]
    sysctls:
      net.core.somaxconn: 1024
    ulimits:
      nproc: 65535
      nofile:
        soft: 20000
        hard: 40000
    logging:
      driver: json-file
      options:
        max-size: "10m"
        max-file: "3"
    labels:
      com.example.kind: app
    networks: [edge, default]
    deploy:
      replicas: 3
      labels:
        - traefik.http.services.app.loadbalancer.server.port=8080
networks:
  edge:
    driver: overlay
    attachable: true
    driver_opts:
      encrypted: "true"
    ipam:
      driver: default
      config:
        - subnet: 10.77.0.0/24
    labels:
      kind: edge
volumes:
  certs:
    driver: local
    driver_opts:
      type: nfs
      o: addr=10.0.0.9,rw
      device: ":/certs"
    labels:
      kind: certs
configs:
  dynamic:
    file: ./dynamic.yml
  plain:
    file: ./dynamic.yml
    template_driver: golang
    labels: {a: b}
