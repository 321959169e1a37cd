# The image for all lab nodes and the fabric. See README.md.
ARG BASE=lvslab/base:trixie

# Toolchain for the programs in src/, also used by test/release/fuzz/c-parsers.test.ts.
FROM ${BASE} AS compiler
ARG BUILD
LABEL lvslab.build=${BUILD}
RUN echo 'Acquire::Check-Valid-Until "false";' > /etc/apt/apt.conf.d/90lag \
 && apt-get update -q \
 && apt-get install -yq --no-install-recommends -o Dpkg::Options::=--force-unsafe-io gcc libc6-dev libcurl4-gnutls-dev libmbedtls-dev libnghttp2-dev libpcap0.8-dev kmod openssl

# Extracts the User-Mode Linux kernel (uml/install.sh) and builds the programs in src/.
FROM compiler AS build
ARG BUILD
LABEL lvslab.build=${BUILD}
COPY uml /uml-install
ARG UML=7.2um1
RUN sh /uml-install/install.sh "$UML" /kernel
COPY src /src
RUN sh /src/build.sh /out
# Self-signed certificate for TLS servers. The lab's clients do not verify it, but a tracked script may.
RUN mkdir -p /out/tls && openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 36500 \
    -subj /CN=lvslab -addext subjectAltName=DNS:lvslab,DNS:localhost,IP:127.0.0.1,IP:::1 \
    -keyout /out/tls/key.pem -out /out/tls/cert.pem 2>/dev/null

FROM ${BASE}
# Any node can query a database (images/mariadb) as the user `lab`.
RUN echo 'Acquire::Check-Valid-Until "false";' > /etc/apt/apt.conf.d/90lag \
 && printf '#!/bin/sh\nexit 101\n' > /usr/sbin/policy-rc.d && chmod 755 /usr/sbin/policy-rc.d \
 && apt-get update -q \
 && DEBIAN_FRONTEND=noninteractive apt-get install -yq --no-install-recommends -o Dpkg::Options::=--force-unsafe-io \
    iproute2 iputils-ping iputils-arping curl libcurl3t64-gnutls tcpdump ethtool kmod procps psmisc netcat-openbsd nano vim-tiny telnet less wrk strace openssl \
    keepalived ipvsadm nginx-light net-tools iptables nftables dropbear-bin \
    dnsmasq-base mariadb-client-core frr \
 && printf '[client]\nuser = lab\nskip-ssl\n' > /etc/mysql/my.cnf \
 && rm -rf /var/lib/apt/lists/* /var/cache/apt/*.bin /var/cache/apt/archives/*.deb \
    /etc/nginx/sites-enabled/*
COPY --from=build /kernel/usr/ /usr/
COPY --from=build /kernel/lab/ /lab/
COPY --from=build /out/bin/ /usr/local/bin/
COPY --from=build /out/lib/ /usr/local/lib/
COPY --from=build /out/tls/ /lab/tls/
COPY lib /usr/local/lib/lab
# systemctl and service are copies, because keepalived resolves a link and the script goes by its name.
# `ask` and `response` are aliases that lab files rely on, in commands and in faults such as stop:rs1/response.
RUN mkdir -p /lab /lib/modules && chmod 755 /usr/local/lib/lab/*.sh \
 && usermod -aG frrvty,frr root && mkdir -p /run/frr && chown root:frr /run/frr && chmod 775 /run/frr && chown root:frr /etc/frr && chmod 755 /etc/frr && touch /etc/frr/vtysh.conf \
 && ln -s nodectl /usr/local/bin/guest-init && ln -s nodectl /usr/local/bin/svc \
 && install /usr/local/lib/lab/systemctl.sh /usr/bin/systemctl && install /usr/local/lib/lab/systemctl.sh /usr/sbin/service \
 && for name in apt apt-get yum dnf apk; do ln -s ../lib/lab/package-manager.sh /usr/local/bin/$name; done \
 && ln -s ../lib/lab/journalctl.sh /usr/local/bin/journalctl \
 && ln -s ../lib/lab/tcpdump.sh /usr/local/bin/tcpdump \
 && ln -s request /usr/local/bin/ask && ln -s udp-server /usr/local/bin/answer \
 && dpkg-query -W -f '${Package} ${Version}\n' keepalived ipvsadm nginx iproute2 tcpdump frr dnsmasq-base nftables wrk > /lab/versions \
 && echo "user-mode-linux $(cat /lab/uml-package)" >> /lab/versions
CMD ["nodectl", "init"]
