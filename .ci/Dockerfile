# The machine of all jobs. `.ci/job` builds it, with the few files of the checkout that it copies.
# Use only instructions of the legacy builder, so that Docker needs no plugin.

# This stage is enough to list the jobs.
FROM python:3.15-slim-bookworm AS python
COPY docker/node/rootfs/usr/local/lib/node/trust-ca.sh host.crt /tmp/ca/
RUN set -eu; \
	if [ -s /tmp/ca/host.crt ]; then \
		echo 'Acquire::https::CAInfo "/tmp/ca/host.crt";' >/etc/apt/apt.conf.d/99host-ca; \
	fi; \
	apt-get -qq update; \
	DEBIAN_FRONTEND=noninteractive apt-get -qq install --no-install-recommends ca-certificates >/dev/null; \
	sh /tmp/ca/trust-ca.sh /tmp/ca/host.crt; \
	rm -rf /tmp/ca /etc/apt/apt.conf.d/99host-ca
ENV LANG=C.UTF-8 NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt

FROM python AS job
COPY --from=node:26-bookworm-slim /usr/local/ /usr/local/
# Debian has no package of it. The tests fetch newer servers from conda-forge with it.
COPY --from=mambaorg/micromamba:2.3.2 /bin/micromamba /usr/local/bin/
COPY .ci/install .ci/packages /tmp/install/.ci/
COPY provision/ /tmp/install/provision/
RUN bash /tmp/install/.ci/install && apt-get clean && rm -r /tmp/install
# The checkout belongs to another user.
RUN git config --system safe.directory '*'
# With `container`, the Docker engine of a job leaves AppArmor to the machine.
ENV CI=true container=docker
# That engine cannot keep its images on the overlay file system of a container.
VOLUME /var/lib/docker
