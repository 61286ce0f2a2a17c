services:
  web:
    image: 127.0.0.1:5000/blog-app:v1
    command: server.js
    x-https: {host: blog.localhost, port: 8080}
    depends_on: [db]
    deploy: {replicas: 3}
  api:
    image: 127.0.0.1:5000/blog-app:v1
    command: server.js api
    x-https: {host: api.blog.localhost, port: 8080}
    depends_on: [db]
  db:
    image: 127.0.0.1:5000/redis
    volumes: [posts:/data]
volumes:
  posts:
