# Kernel LVS director image with a custom keepalived build and its libraries, provided in `custom/`.
ARG BASE
FROM ${BASE}
COPY custom /opt/keepalived
COPY project /project
COPY install.sh /project/
RUN sh /project/install.sh && rm -r /project
