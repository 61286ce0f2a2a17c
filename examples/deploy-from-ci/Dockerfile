FROM nginx:1.28-alpine
COPY public /usr/share/nginx/html
