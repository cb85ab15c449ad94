# Debian's image with the CAs of this machine, for networks whose package mirrors have their own.
ARG BASE_IMAGE
FROM ${BASE_IMAGE}

# The package ca-certificates adds them to its bundle when it is installed
COPY ca/ /usr/local/share/ca-certificates/
ENV PIP_CERT=/etc/ssl/certs/ca-certificates.crt NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt
