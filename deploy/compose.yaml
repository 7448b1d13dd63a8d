# Remit on PostgreSQL with two gateways and two workers. The setup steps are in docs/guides/several-machines.md.
name: remit

x-confined: &confined
  user: ${REMIT_USER:?run ./prepare.sh HOST_NAME first}
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped

x-remit: &remit
  <<: *confined
  build: {context: .., dockerfile: deploy/Dockerfile}
  init: true
  stop_grace_period: 60s
  environment: &environment
    REMIT_DATABASE_URL: postgresql://remit:${POSTGRES_PASSWORD}@postgres/remit
  depends_on:
    postgres: {condition: service_healthy}

services:
  postgres:
    image: postgres:15-bookworm
    restart: unless-stopped
    environment:
      POSTGRES_USER: remit
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?run ./prepare.sh HOST_NAME first}
    volumes: ["journal:/var/lib/postgresql/data"]
    healthcheck:
      test: [CMD, pg_isready, --host=127.0.0.1, --username=remit]
      interval: 2s
      retries: 60

  load-balancer:
    <<: *confined
    image: haproxy:2.6
    ports: ["443:8443"]
    environment:
      REMIT_HOST: ${REMIT_HOST}
      REMIT_DNS: 127.0.0.11:53
    volumes:
      - ./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro
      - ./tls:/etc/remit/tls:ro

  gateway-1: &gateway
    <<: *remit
    command: [serve, --http, --no-worker]
    volumes: ["./homes/gateway:/var/lib/remit"]

  gateway-2: *gateway

  worker:
    <<: *remit
    command: [worker]
    volumes: ["./homes/worker:/var/lib/remit"]
    deploy: {replicas: 2}
    environment:
      <<: *environment
      REMIT_HEALTH_PORT: "8769"
    healthcheck:
      test:
        - CMD
        - python
        - -c
        - import http.client as h, os; c = h.HTTPConnection("127.0.0.1", int(os.environ["REMIT_HEALTH_PORT"]));
          c.request("GET", "/healthz"); raise SystemExit(c.getresponse().status != 200)
      interval: 10s
      timeout: 5s
      start_period: 60s

  console:
    <<: *remit
    command: [console]
    volumes: ["./homes/console:/var/lib/remit"]

  # Needed only for OAuth clients: docker compose --profile oauth up -d
  issuer:
    <<: *remit
    profiles: [oauth]
    command: [issuer]
    volumes: ["./homes/issuer:/var/lib/remit"]

  # Runs one operator command: docker compose run --rm admin ls
  admin:
    <<: *remit
    profiles: [admin]
    restart: "no"
    environment:
      <<: *environment
      REMIT_HOME: /homes/admin
    volumes: ["./homes:/homes"]

volumes:
  journal:
