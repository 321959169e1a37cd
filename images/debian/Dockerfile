# A node that runs keepalived or FRR in another version, of the Debian release that carries it; see README.md beside it.
ARG BASE

FROM ${BASE} AS taken
ARG BUILD
LABEL lvslab.build=${BUILD}
RUN apt-get update -q && apt-get install -yq --no-install-recommends patchelf
ARG PROGRAM
ARG VERSION
COPY install.sh /
RUN sh /install.sh "$PROGRAM" "$VERSION" /out

FROM ${BASE}
COPY --from=taken /out/ /
