# A Linux for laptops with macOS or Windows: local nodes, the web node with TYPO3, the console, and SSH to production servers.
# It needs no privileges. docs/installation.md has the line for `docker run`.
ARG BASE_IMAGE=python:3.15-slim-trixie
ARG NODE_IMAGE=node:26-trixie-slim
FROM ${NODE_IMAGE} AS node

FROM ${BASE_IMAGE}
COPY --from=node /usr/local/ /usr/local/

# Redis itself comes with ./inv. socat brings the pages of nodes to the laptop's browser.
RUN set -eu; \
	apt-get update; \
	DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
		age ca-certificates composer git iproute2 less libatomic1 nginx-light openssh-client php-apcu php-cli \
		php-curl php-fpm php-gd php-intl php-mbstring php-redis php-sqlite3 php-xml php-zip procps \
		redis-tools socat tini tmux unzip; \
	rm -r /var/lib/apt/lists/*

# The SSH agent of Docker Desktop has a socket for the group root.
# New volumes get the owner of the folders that they cover.
RUN set -eu; \
	useradd --create-home --uid 1000 --groups root --shell /bin/bash developer; \
	install -d -o developer -g developer /redis-ha /redis-ha/.state /redis-ha/.venv; \
	git config --system safe.directory /redis-ha

ENV LANG=C.UTF-8 REDIS_HA_PUBLISHED_PORT=8888
USER developer
WORKDIR /redis-ha
# Local nodes outlive the command that starts them, so their exit needs an init.
ENTRYPOINT ["tini", "--"]
CMD ["bash"]
