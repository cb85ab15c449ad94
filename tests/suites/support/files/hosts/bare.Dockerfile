# A minimal Debian with only what the README asks for, and an ordinary user.
# The long name lengthens the temporary paths of tests.
ARG BASE_IMAGE
FROM ${BASE_IMAGE}

RUN apt-get -qq update && \
	DEBIAN_FRONTEND=noninteractive apt-get -qq install --no-install-recommends \
		ca-certificates git && \
	update-ca-certificates && \
	rm -rf /var/lib/apt/lists/* && \
	useradd --create-home --uid 1000 firstname.lastname
