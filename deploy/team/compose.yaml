# A team's Remit in one container, for a TLS proxy on the same host. The steps are in docs/guides/several-machines.md.
name: remit-team

services:
  remit:
    build: {context: ../.., dockerfile: deploy/Dockerfile}
    command: [up, --url, "${REMIT_URL:?set REMIT_URL in .env to the HTTPS URL of your proxy}", --listen, "0.0.0.0:8780"]
    environment:
      # A folder inside the volume, because a new home is renamed into place.
      REMIT_HOME: /var/lib/remit/home
      HOME: /var/lib/remit
    volumes: ["data:/var/lib/remit"]
    ports: ["127.0.0.1:8780:8780"]
    healthcheck:
      test:
        - CMD
        - python
        - -c
        - import http.client as h; c = h.HTTPConnection("127.0.0.1", 8780);
          c.request("GET", "/readyz"); raise SystemExit(c.getresponse().status != 200)
      start_period: 60s
    init: true
    read_only: true
    tmpfs: [/tmp]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    restart: unless-stopped
    stop_grace_period: 60s

volumes:
  data:
