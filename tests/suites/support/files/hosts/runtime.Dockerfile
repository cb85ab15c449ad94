# Python or Node.js in /usr/local, as in their official images. The context is a conda environment.
ARG BASE_IMAGE
FROM ${BASE_IMAGE}

ARG NAME
ARG PROGRAMS
COPY . /usr/local/lib/${NAME}/
RUN for program in ${PROGRAMS}; do ln -s "../lib/${NAME}/bin/$program" /usr/local/bin/; done
# Its OpenSSL looks for a file in the folder that it came from, and fails if it may not look there
RUN chmod 755 /root
