# A cluster for development. It has no TLS, so it publishes gRPC, Redis and the dashboard only on loopback.
#   docker compose up -d
#   docker compose run --rm cli init    # once
#   redis-cli set hello world
#   flotilla kv get hello --redis-db 0
name: flotilla

x-host: &host
  image: flotilla
  init: true
  restart: unless-stopped
  stop_grace_period: 1m
  environment:
    FLOTILLA_SERVER_JOIN: &hosts db1:5000,db2:5000,db3:5000
    FLOTILLA_SERVER_LISTEN: 0.0.0.0:5000
    FLOTILLA_SERVER_RESP_PORT: "6379"
    FLOTILLA_SERVER_HTTP_PORT: "8080"
    FLOTILLA_SERVER_DATA_DIR: /var/lib/flotilla/data
    FLOTILLA_SERVER_INSECURE: "true"

services:
  db1:
    <<: *host
    command: start --advertise db1:5000
    volumes: ["db1:/var/lib/flotilla"]
    # 50051 is the CLI's default endpoint.
    ports: ["127.0.0.1:50051:5000", "127.0.0.1:6379:6379", "127.0.0.1:8080:8080"]
  db2:
    <<: *host
    command: start --advertise db2:5000
    volumes: ["db2:/var/lib/flotilla"]
  db3:
    <<: *host
    command: start --advertise db3:5000
    volumes: ["db3:/var/lib/flotilla"]
  cli:
    image: flotilla
    profiles: [cli]
    command: health
    environment:
      FLOTILLA_ENDPOINTS: *hosts

volumes:
  db1:
  db2:
  db3:
