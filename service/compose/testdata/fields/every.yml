# Every field that is honored, each so that it matters: without any one of them something else is deployed, or nothing.
version: "3.8"
name: another
include:
  - path: included.yml
    env_file: included.env
    project_directory: sub

x-anything: goes

services:
  web:
    image: web:1
    cap_add: [NET_ADMIN]
    cap_drop: [CHOWN]
    command: [serve]
    configs:
      - source: settings
        target: /etc/settings
        uid: "1"
        gid: "2"
        mode: 0440
    depends_on:
      db:
        condition: service_healthy
      absent:
        condition: service_started
        required: false
    deploy:
      endpoint_mode: dnsrr
      labels: {shoal.start-timeout: 1m}
      mode: replicated
      placement:
        constraints: [node.role == worker]
        max_replicas_per_node: 2
        preferences:
          - spread: node.labels.rack
      replicas: 3
      resources:
        limits: {cpus: "0.5", memory: 64M, pids: 100}
        reservations:
          cpus: "0.25"
          memory: 32M
          generic_resources:
            - discrete_resource_spec: {kind: gpu, value: 2}
          devices:
            - {capabilities: [gpu, video], count: 2, driver: nvidia}
      restart_policy: {condition: on-failure, delay: 2s, max_attempts: 4, window: 1m}
      rollback_config: {delay: 2s, failure_action: continue, max_failure_ratio: 0.2, monitor: 3s, order: start-first, parallelism: 2}
      update_config: {delay: 2s, failure_action: rollback, max_failure_ratio: 0.2, monitor: 3s, order: start-first, parallelism: 2}
    devices:
      - source: /dev/fuse
        target: /dev/other
        permissions: r
    dns: [192.0.2.1]
    dns_opt: [ndots:1]
    dns_search: [example.org]
    entrypoint: [/entry]
    env_file:
      - path: raw.env
        format: raw
      - path: nowhere.env
        required: false
    environment: {KEY: value}
    extra_hosts: [far:192.0.2.2]
    gpus:
      - {capabilities: [gpu, compute], count: 1, driver: nvidia}
    group_add: ["100"]
    healthcheck:
      test: [CMD, check]
      interval: 2s
      timeout: 3s
      retries: 4
      start_period: 5s
      start_interval: 1s
    hostname: host
    init: true
    isolation: default
    label_file: labels.env
    labels: {of: containers}
    logging:
      driver: json-file
      options: {max-size: 1m}
    networks:
      back:
        aliases: [www]
        driver_opts: {a: b}
        use_service_name_alias: false
    oom_score_adj: 100
    ports:
      - target: 80
        published: "8080"
        protocol: udp
        mode: host
        host_ip: 127.0.0.1
    post_start: [{command: x, environment: [A=b], privileged: true, user: x, working_dir: /x}]
    pre_start: [{command: x, environment: [A=b], privileged: true, user: x, working_dir: /x, entrypoint: x, image: hook, per_replica: true}]
    pre_stop: [{command: x, environment: [A=b], privileged: true, user: x, working_dir: /x}]
    privileged: true
    read_only: true
    runtime: runsc
    secrets:
      - source: key
        target: the-key
        uid: "1"
        gid: "2"
        mode: 0400
    stdin_open: true
    stop_grace_period: 3s
    stop_signal: SIGINT
    sysctls: {net.core.somaxconn: "1024"}
    tmpfs: [/tmp]
    tty: true
    ulimits:
      nofile: {soft: 1000, hard: 2000}
    user: nobody
    volumes:
      - type: volume
        source: data
        target: /data
        read_only: true
        consistency: cached
        volume: {nocopy: true, subpath: below, labels: {of: volume}}
      - type: bind
        source: /srv
        target: /srv
        bind: {propagation: rslave, recursive: readonly}
        read_only: true
      - type: tmpfs
        target: /scratch
        tmpfs: {size: 1M, mode: 0700}
    working_dir: /srv

  db:
    image: db:1
    cpus: 0.5
    credential_spec: {config: settings}
    healthcheck: {disable: true}
    mem_limit: 64M
    mem_reservation: 32M
    networks: [far]
    pids_limit: 100
    restart: always
    scale: 2
    secrets: [there, older]
    configs: [there, older]
    volumes: [shared:/shared, older:/older]

  files:
    extends: {file: base.yml, service: base}
    credential_spec: {file: spec.json}
    networks: [older]
  registry:
    image: registry:1
    credential_spec: {registry: spec}
    deploy: {mode: global}
  lender:
    image: x
    volumes: [/logs]
  shipper:
    image: x
    volumes_from: [lender]
  optional:
    image: optional:1
    profiles: [sometimes]
  built:
    build:
      additional_contexts: {more: sub}
      args: [GIVEN]
      context: sub
      dockerfile: Otherfile
      extra_hosts: ["db:10.0.0.1"]
      labels: {of: image}
      network: none
      no_cache: true
      platforms: [linux/arm64]
      pull: true
      secrets: [{source: key, target: id}]
      shm_size: 1g
      target: run
    secrets: [key]
  inline:
    build: {dockerfile_inline: FROM scratch}

networks:
  back:
    driver: macvlan
    driver_opts: {encrypted: ''}
    attachable: true
    enable_ipv6: true
    internal: true
    ipam:
      driver: default
      options: {a: b}
      config:
        - subnet: 10.9.0.0/16
          gateway: 10.9.0.1
          ip_range: 10.9.1.0/24
          aux_addresses: {router: 10.9.0.2}
    labels: {of: network}
    name: called-so
  far:
    external: true
  older:
    external: {name: older-net}

volumes:
  data:
    driver: local
    driver_opts: {type: nfs}
    labels: {kind: data}
    name: called-so
  shared:
    external: true
  older:
    external: {name: older-volume}

secrets:
  key:
    file: secret.txt
    labels: {of: secret}
    name: called-so
    template_driver: golang
  fromenv:
    environment: GIVEN
  vault:
    driver: vault
    driver_opts: {a: b}
  there:
    external: true
  older:
    external: {name: older-secret}

configs:
  settings:
    content: setting
    labels: {of: config}
    name: called-so
    template_driver: golang
  fromfile:
    file: secret.txt
  fromenv:
    environment: GIVEN
  there:
    external: true
  older:
    external: {name: older-config}
