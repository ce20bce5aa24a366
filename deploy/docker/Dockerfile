# From the repository's root:
#   make package && docker build -t flotilla -f deploy/docker/Dockerfile output
FROM debian:12-slim
# Kubernetes needs a numeric user.
RUN --mount=type=bind,target=/output \
    groupadd --gid 10001 flotilla \
    && useradd --uid 10001 --gid flotilla --home-dir /var/lib/flotilla flotilla \
    && apt-get update \
    && apt-get install -y --no-install-recommends /output/flotilla_*.deb rclone ca-certificates \
    && rm -rf /var/lib/apt/lists/*
USER 10001:10001
WORKDIR /var/lib/flotilla
VOLUME /var/lib/flotilla
EXPOSE 5000 6379 8080
ENTRYPOINT ["flotilla"]
CMD ["--help"]
