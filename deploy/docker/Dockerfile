# From the repository's root:
#   docker build -t flotilla -f deploy/docker/Dockerfile .
FROM swift:6.3-bookworm AS build
WORKDIR /flotilla
COPY scripts/bootstrap scripts/
RUN scripts/bootstrap --package
COPY . .
# The cache keeps the compiled dependencies for the next build.
RUN --mount=type=cache,target=/root/.cache,sharing=locked \
    scripts/build flotilla && scripts/package --out /output deb

# The .deb needs the Debian release that built it.
FROM debian:12-slim
# Kubernetes needs a numeric user.
RUN --mount=type=bind,from=build,source=/output,target=/output \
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
