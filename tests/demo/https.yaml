services:
  blog-server:
    x-https: {host: blog.test, port: 8080}
