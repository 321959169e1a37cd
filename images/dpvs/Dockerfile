# Director image with a custom DPVS build, provided in `custom/`.
ARG BASE
FROM ${BASE}
COPY custom /opt/dpvs/bin
RUN chmod 755 /opt/dpvs/bin/* && ln -sf /opt/dpvs/bin/* /usr/local/sbin/
