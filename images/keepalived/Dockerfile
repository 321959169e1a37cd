# A director of kernel LVS that runs a keepalived of the user, which comes with its libraries in `brought/`.
ARG BASE
FROM ${BASE}
COPY brought /opt/keepalived
COPY held /held
COPY install.sh /held/
RUN sh /held/install.sh && rm -r /held
