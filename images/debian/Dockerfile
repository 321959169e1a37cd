# Node image with keepalived or FRR from another Debian release. See README.md.
ARG BASE

FROM ${BASE} AS installed
ARG BUILD
LABEL lvslab.build=${BUILD}
RUN apt-get update -q && apt-get install -yq --no-install-recommends patchelf
ARG PROGRAM
ARG VERSION
COPY install.sh /
RUN sh /install.sh "$PROGRAM" "$VERSION" /out

FROM ${BASE}
COPY --from=installed /out/ /
