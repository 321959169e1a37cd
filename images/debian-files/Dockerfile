# A program from another Debian release, in /out. See README.md.
ARG BASE
FROM ${BASE}
ARG PACKAGES
ARG VERSION
ARG RELEASE
ARG FILES
COPY install.sh /
RUN sh /install.sh "$PACKAGES" "$VERSION" "$RELEASE" "$FILES" /out
