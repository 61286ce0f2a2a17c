ARG IMAGE
FROM $IMAGE
COPY index.html /www/
RUN echo built >/www/built
CMD ["httpd", "-f", "-v", "-p", "80", "-h", "/www"]
