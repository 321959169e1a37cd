# A node's image with a program from another Debian release. See README.md.
ARG BASE
ARG SOURCE
FROM ${SOURCE} AS source

FROM ${BASE}
COPY --from=source /out/ /
ARG PROGRAM
RUN sed -i "/^$PROGRAM /d" /lab/versions && echo "$PROGRAM $(cat "/opt/$PROGRAM/version")" >> /lab/versions
