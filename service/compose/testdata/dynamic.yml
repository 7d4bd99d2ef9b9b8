http:
  routers: {}
