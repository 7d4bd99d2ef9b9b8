# The current specification: no version, include, extends, profiles, inline configs.
name: current
include:
  - included/cache.yml
services:
  base:
    image: busybox
    profiles: [never]
    environment:
      COMMON: "1"
  web:
    extends: base
    image: nginx:1.27
    profiles: !reset []
    depends_on:
      cache:
        condition: service_started
      migrate:
        condition: service_completed_successfully
      debug:
        condition: service_started
        required: false
    env_file:
      - path: quoted.env
      - path: missing.env
        required: false
    configs:
      - source: inline
        target: /etc/inline.conf
    secrets: [token]
    healthcheck:
      test: ["CMD", "true"]
      start_interval: 1s
  migrate:
    extends:
      file: included/base.yml
      service: job
    deploy:
      mode: replicated-job
  debug:
    image: busybox
    profiles: [debug]
    blkio_config: {weight: 10}
configs:
  inline:
    content: |
      greeting=${GREETING:-hello}
secrets:
  token:
    environment: TOKEN
