name: site
services:
  web:
    image: nginx:1.28-alpine
    restart: always
    volumes: [./public:/usr/share/nginx/html:ro]
    x-https:
      host: ${DOMAIN:?set it to the name of your site}
      port: 80
      redirect-from: www.${DOMAIN}
      compress: true
      headers: {X-Content-Type-Options: nosniff}
