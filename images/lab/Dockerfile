# The `lab` CLI, for hosts with a container engine but no Node.js. See README.md. `lab images build` provides the
# project files in project/. docker-compose.yml passes the project folder instead, which .dockerignore limits to the
# package contents and their sources.
ARG BASE=lvslab/base:trixie
FROM ${BASE} AS runtime
RUN echo 'Acquire::Check-Valid-Until "false";' > /etc/apt/apt.conf.d/90lag \
 && apt-get update -q \
 && DEBIAN_FRONTEND=noninteractive apt-get install -yq --no-install-recommends nodejs node-corepack \
 && rm -rf /var/lib/apt/lists/* /var/cache/apt/*.bin /var/cache/apt/archives/*.deb

FROM runtime AS build
ARG BUILD
LABEL lvslab.build=${BUILD}
ARG PROJECT=project
ARG NPM_CONFIG_REGISTRY
COPY ${PROJECT} /opt/lvslab
RUN sh /opt/lvslab/images/lab/build.sh

FROM runtime
COPY --from=build /opt/lvslab /opt/lvslab
RUN ln -s /opt/lvslab/images/lab/entrypoint.sh /usr/local/bin/lab
# With LAB_IMAGE, `lab test --all` tests the bundled labs if /work has none.
ENV HOME=/tmp LAB_IMAGE=1
WORKDIR /work
ENTRYPOINT ["lab"]
CMD ["--help"]
