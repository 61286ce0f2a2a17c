name: shop
services:
  debugger:
    image: debugger
    networks:
      default: {}
    profiles:
      - debug
  seed:
    image: seed
    networks:
      default: {}
    profiles:
      - seed
      - debug
  web:
    depends_on:
      debugger:
        condition: service_started
        required: false
    image: web
    networks:
      default: {}
networks:
  default: null
