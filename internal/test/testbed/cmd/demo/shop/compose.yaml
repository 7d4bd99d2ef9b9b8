name: shop
services:
  web:
    build: web
    init: true
    environment:
      GREETING: ${GREETING:-Hello}
    depends_on: [store]
    deploy:
      replicas: 3
      labels:
        shoal.http: shop.test
  store:
    build: store
    init: true
    volumes: ["data:/data"]

volumes:
  data:
    labels:
      shoal.ha: ${HA:-true}
