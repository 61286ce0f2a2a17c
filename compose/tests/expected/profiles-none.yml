name: shop
services:
  web:
    depends_on: {}
    image: web
    networks:
      default: {}
networks:
  default: null
# profiles/main.yml:5:7: services.web.depends_on.debugger: `debugger` is ignored: its profile is not enabled
