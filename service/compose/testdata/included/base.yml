services:
  job:
    image: example/migrate
    command: up
    container_name: migrate
