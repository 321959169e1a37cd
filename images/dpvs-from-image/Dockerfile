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
COPY --from=installed /usr/local/dpvs /usr/local/dpvs
COPY --from=installed /etc/ld.so.conf.d/zz-dpvs.conf /etc/ld.so.conf.d/
RUN ldconfig && if [ -n "$(ls /usr/local/dpvs/bin)" ]; then ln -sf /usr/local/dpvs/bin/* /usr/local/sbin/; fi
