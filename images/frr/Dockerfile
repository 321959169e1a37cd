# Node image with a custom FRR build, provided in `custom/`.
ARG BASE

FROM ${BASE} AS installed
ARG BUILD
LABEL lvslab.build=${BUILD}
COPY custom /opt/frr
COPY lib /out/usr/local/lib/lab
COPY project /project
COPY install.sh /
RUN chmod 755 /out/usr/local/lib/lab/*.sh && sh /install.sh /out && mkdir -p /out/opt && mv /opt/frr /out/opt/ && chmod 755 /out/opt/frr/*

FROM ${BASE}
COPY --from=installed /out/ /
