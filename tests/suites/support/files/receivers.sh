#!/usr/bin/env bash
# Prepare a test machine for the monitor: the checkout in /opt/redis-ha, and receivers.py in /srv.
set -euo pipefail

apt-get -qq update
apt-get -qq install --no-install-recommends jq openssl python3-aiosmtpd redis-server
systemctl disable --now redis-server
/opt/redis-ha/inv --version

cd /srv
touch chat mail
openssl req -x509 -newkey rsa:2048 -nodes -days 3650 -subj /CN=localhost -keyout receivers.key -out receivers.crt
cp receivers.crt /usr/local/share/ca-certificates/
update-ca-certificates
systemd-run --same-dir python3 "$(dirname "${BASH_SOURCE[0]}")/receivers.py"
