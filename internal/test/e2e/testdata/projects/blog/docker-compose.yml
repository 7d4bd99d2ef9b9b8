services:
  nginx:
    image: 127.0.0.1:9/nginx
    ports:
      - "8003:80"
    volumes:
      - ./src:/var/www/html
      - ./nginx.conf:/etc/nginx/conf.d/default.conf
    depends_on:
      - php
    networks:
      - frontend
  php:
    image: 127.0.0.1:9/php
    env_file: database.env
    volumes:
      - ./src:/var/www/html
    depends_on:
      - db
    networks:
      - frontend
      - backend
  db:
    image: 127.0.0.1:9/mariadb
    restart: always
    env_file: database.env
    volumes:
      - ./mysql:/var/lib/mysql
      - ./schema:/docker-entrypoint-initdb.d
    networks:
      - backend

networks:
  frontend:
    driver: bridge
  backend:
    driver: bridge
