ARG IMAGE
FROM $IMAGE
RUN echo installed >/tool
