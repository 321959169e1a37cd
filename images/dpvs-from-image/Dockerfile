# Director image that copies DPVS, and any libraries missing from `dpvs-runtime`, out of another local image. Nothing
# from the source image is executed.
ARG BASE
ARG GIVEN
FROM ${GIVEN} AS given

FROM ${BASE} AS installed
ARG BUILD
LABEL lvslab.build=${BUILD}
ARG ID
LABEL lvslab.dpvs=${ID}
ARG PROGRAMS
ARG LIBRARIES
COPY --from=given / /given
COPY install.sh /
RUN sh /install.sh /given "$PROGRAMS" "$LIBRARIES"

FROM ${BASE}
ARG ID
LABEL lvslab.dpvs=${ID}
COPY --from=installed /opt/dpvs /opt/dpvs
COPY --from=installed /etc/ld.so.conf.d/zz-dpvs.conf /etc/ld.so.conf.d/
RUN ldconfig && if [ -n "$(ls /opt/dpvs/bin)" ]; then ln -sf /opt/dpvs/bin/* /usr/local/sbin/; fi
