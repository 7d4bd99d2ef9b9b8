# Every field that is left out with a warning.
services:
  web:
    image: web:1
    attach: true
    cgroup: host
    cgroup_parent: parent
    cgroupns_mode: host
    container_name: one
    depends_on:
      db:
        condition: service_started
        restart: true
    develop: {watch: [{path: ., action: rebuild}]}
    domainname: example.org
    expose: ["80"]
    external_links: [other]
    ipc: host
    links: [db]
    mac_address: 02:00:00:00:00:01
    networks:
      back:
        gw_priority: 1
        ipv4_address: 10.0.0.2
        ipv6_address: fd00::2
        priority: 1
    pid: host
    platform: linux/amd64
    ports:
      - target: 80
        app_protocol: http
        name: web
    pull_policy: always
    pull_refresh_after: 24h
    security_opt: [seccomp=unconfined]
    shm_size: 64M
    userns_mode: host
    volumes:
      - type: bind
        source: /srv
        target: /srv
        bind: {create_host_path: true, selinux: z}
  db:
    image: db:1
    network_mode: host
networks:
  back:
