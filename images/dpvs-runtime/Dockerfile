# Base of the `dpvs` and `dpvs-from-image` images: the node image plus the runtime libraries and scripts for DPVS. See
# README.md.
ARG BASE
FROM ${BASE} AS build
ARG BUILD
LABEL lvslab.build=${BUILD}
RUN apt-get update -q && apt-get install -yq --no-install-recommends gcc libc6-dev
COPY src /src
RUN for name in idle vhost; do gcc -std=gnu11 -O2 -Wall -Wextra -Werror -shared -fPIC -o /$name.so /src/$name.c || exit; done

FROM ${BASE}
COPY packages /lab/dpvs-packages
RUN apt-get update -q \
 && DEBIAN_FRONTEND=noninteractive apt-get install -yq --no-install-recommends $(cat /lab/dpvs-packages) \
 && rm -rf /var/lib/apt/lists/* /var/cache/apt/*.bin /var/cache/apt/archives/*.deb
COPY --from=build /idle.so /vhost.so /usr/local/lib/
COPY lib /usr/local/lib/lab
# DPVS's tutorial runs ./dpip and ./ipvsadm. Shells and setup scripts start in the root folder.
RUN chmod 755 /usr/local/lib/lab/*.sh && ln -s /usr/local/sbin/dpip /usr/local/sbin/ipvsadm /
