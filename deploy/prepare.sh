#!/bin/sh
# Creates what compose.yaml needs: .env, empty homes and a self-signed certificate. Existing files are kept.
set -eu
host=${1:?usage: prepare.sh HOST_NAME}
cd "$(dirname "$0")"
umask 077
mkdir -p homes/gateway homes/worker homes/console homes/issuer tls
password=$(openssl rand -hex 24)
[ -e .env ] || printf '%s\n' "REMIT_HOST=$host" "REMIT_USER=$(id -u):$(id -g)" "POSTGRES_PASSWORD=$password" >.env
[ -e tls/remit.pem ] || openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365 \
  -subj /CN=Remit -addext "subjectAltName=DNS:$host" \
  -out tls/remit.pem -keyout tls/remit.pem.key
