version: "3.8"
services:
  primary:
    image: postgres:16
    restart: always
    shm_size: 256m
    environment: &env
      PGDATA: /var/lib/postgresql/data/pgdata
      POSTGRES_DB: app
    volumes:
      - type: volume
        source: primary
        target: /var/lib/postgresql/data
      - ./init:/docker-entrypoint-initdb.d:ro
    networks:
      - data
    healthcheck:
      test: ["CMD", "pg_isready"]
    deploy:
      placement:
        constraints:
          - node.hostname == db1
  replica:
    image: postgres:16
    restart: on-failure:5
    environment:
      <<: *env
      ROLE: replica
    volumes:
      - replica:/var/lib/postgresql/data
    networks:
      data:
    deploy:
      replicas: 2
      placement:
        constraints: ["node.labels.disk == ssd"]
        max_replicas_per_node: 1
      update_config: {parallelism: 1, delay: 30s, monitor: 1m, max_failure_ratio: 0.3, failure_action: pause}
  admin:
    image: adminer
    ports:
      - target: 8080
        published: 8081
    networks: [data, public]
networks:
  data:
    name: data_net
    driver: overlay
  public:
    external: true
volumes:
  primary:
    external: true
    name: pg-primary
  replica:
    driver: rexray/ebs:latest
