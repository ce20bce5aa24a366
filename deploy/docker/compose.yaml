# A cluster for development. It has no TLS, so it publishes only one Redis port, on loopback.
#   docker compose up -d
#   redis-cli set hello world
#   docker compose run --rm cli health
name: flotilla

x-settings: &settings
  FLOTILLA_SERVER_LISTEN: 0.0.0.0:5000
  FLOTILLA_SERVER_HTTP_PORT: "9000"
  FLOTILLA_SERVER_DB: /var/lib/flotilla/data
  FLOTILLA_SERVER_INSECURE: "true"

x-controller: &controller
  image: flotilla
  restart: unless-stopped
  environment:
    <<: *settings
    FLOTILLA_SERVER_CLUSTER: &controllers controller-0:5000,controller-1:5000,controller-2:5000

x-group: &group
  image: flotilla
  restart: unless-stopped
  environment:
    <<: *settings
    FLOTILLA_SERVER_GID: "100"
    FLOTILLA_SERVER_CLUSTER: group-0:5000,group-1:5000,group-2:5000
    FLOTILLA_SERVER_CONTROLLERS: *controllers
    FLOTILLA_SERVER_RESP_PORT: "6379"
    FLOTILLA_SERVER_RESP_PROXY: "true"

services:
  controller-0:
    <<: *controller
    command: controller serve --id 0
    volumes: ["controller-0:/var/lib/flotilla"]
  controller-1:
    <<: *controller
    command: controller serve --id 1
    volumes: ["controller-1:/var/lib/flotilla"]
  controller-2:
    <<: *controller
    command: controller serve --id 2
    volumes: ["controller-2:/var/lib/flotilla"]
  group-0:
    <<: *group
    command: group serve --id 0
    volumes: ["group-0:/var/lib/flotilla"]
    ports: ["127.0.0.1:6379:6379"]
  group-1:
    <<: *group
    command: group serve --id 1
    volumes: ["group-1:/var/lib/flotilla"]
  group-2:
    <<: *group
    command: group serve --id 2
    volumes: ["group-2:/var/lib/flotilla"]
  # Joins the group and exits. Repeating the command changes nothing.
  cli:
    image: flotilla
    command: controller join --timeout 120 100=group-0:5000,group-1:5000,group-2:5000
    environment:
      FLOTILLA_ENDPOINTS: *controllers

volumes:
  controller-0:
  controller-1:
  controller-2:
  group-0:
  group-1:
  group-2:
