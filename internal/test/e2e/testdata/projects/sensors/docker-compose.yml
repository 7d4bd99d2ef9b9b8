version: "3"
services:
  mosquitto:
    image: 127.0.0.1:9/mosquitto
    hostname: broker
    ports:
      - "1808:1883"
    volumes:
      - ./mosquitto/config:/mosquitto/config
      - ./mosquitto/data:/mosquitto/data
    restart: unless-stopped
  sensor:
    image: 127.0.0.1:9/mosquitto
    entrypoint: /sensor.sh
    init: true
    environment:
      - BROKER=mosquitto
    volumes:
      - ./sensor.sh:/sensor.sh
    depends_on:
      - mosquitto
    restart: unless-stopped
