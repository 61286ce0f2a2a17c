# The demo's application, on the image that has Node and its packages. The demo has no way to the internet, so nothing is installed here.
ARG REGISTRY=127.0.0.1:5000

FROM $REGISTRY/blog-app AS check
COPY --exclude=drafts app /source
RUN node --check /source/server.js && node --check /source/health.js

FROM $REGISTRY/blog-app
COPY --from=check --chown=app /source /app
LABEL org.opencontainers.image.title=blog
