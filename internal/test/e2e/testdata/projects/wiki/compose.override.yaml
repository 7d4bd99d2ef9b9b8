services:
  proxy:
    ports:
      - "${PORT:-80}:80"
