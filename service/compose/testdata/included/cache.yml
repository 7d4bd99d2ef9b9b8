services:
  cache:
    image: redis:7
    volumes: [./data:/data]
    build: .
