# Kernel LVS director image with a custom keepalived build and its libraries, provided in `brought/`.
ARG BASE
FROM ${BASE}
COPY brought /opt/keepalived
COPY held /held
COPY install.sh /held/
RUN sh /held/install.sh && rm -r /held
