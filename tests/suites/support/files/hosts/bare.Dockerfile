# A minimal Debian with only what the README asks for, and an ordinary user.
ARG BASE_IMAGE
FROM ${BASE_IMAGE}

RUN apt-get -qq update && \
	DEBIAN_FRONTEND=noninteractive apt-get -qq install --no-install-recommends \
		ca-certificates git python3 python3-venv && \
	update-ca-certificates && \
	rm -rf /var/lib/apt/lists/* && \
	useradd --create-home newcomer
