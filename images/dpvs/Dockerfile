# Director image with a custom DPVS build, provided in `custom/`.
ARG BASE
FROM ${BASE}
COPY custom /usr/local/dpvs/bin
RUN chmod 755 /usr/local/dpvs/bin/* && ln -sf /usr/local/dpvs/bin/* /usr/local/sbin/
