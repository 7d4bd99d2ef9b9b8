services:
  db:
    image: postgres:17
    environment:
      POSTGRES_PASSWORD_FILE: /run/secrets/db_password
    secrets: [db_password]
    ports:
      - 127.0.0.1:5432:5432   # for programs on the nodes, not for other machines
    volumes:
      - data:/var/lib/postgresql/data
    healthcheck:
      test: pg_isready -h 127.0.0.1 -U postgres
      interval: 5s
      start_period: 2m
    stop_grace_period: 1m

  # Keeps one SQL dump for each day of the week. A failed dump replaces no older dump.
  dump:
    image: postgres:17
    command:
      - sh
      - -ec
      - |
        file=/dumps/$$(date +%a).sql
        pg_dumpall --file /dumps/partial
        mv /dumps/partial "$$file"
        echo "Wrote $$file"
    environment:
      PGHOST: db
      PGUSER: postgres
      PGPASSWORD: secret://db_password
    secrets: [db_password]
    volumes:
      - dumps:/dumps
    tmpfs: /var/lib/postgresql/data   # the image declares a volume that this job does not need
    deploy:
      mode: replicated-job
      labels:
        shoal.schedule: "30 2 * * *"

volumes:
  data:
  dumps:

secrets:
  db_password:
    file: db_password.txt
