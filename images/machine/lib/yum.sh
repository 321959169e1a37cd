#!/bin/bash
# Installed as yum, dnf and repoquery. Runs apt with Debian's names for Red Hat's packages. As on Red Hat, a new service
# is stopped and disabled, and ipvsadm and the web servers have their usual paths.
set -eu
export DEBIAN_FRONTEND=noninteractive

reject() {
  echo "This node runs Debian, and has no equivalent of \"$1\"; use apt." >&2
  exit 1
}

action='' options=() packages=()
[ "${0##*/}" != repoquery ] || action=repoquery
while [ $# -gt 0 ]; do
  word=$1
  shift
  case $word in
    --enablerepo | --disablerepo) shift && continue ;;
    -y | --assumeyes) options+=(-y) && continue ;;
    --requires | --deplist | -i | --info | -q | --quiet | --enablerepo=* | --disablerepo=*) continue ;;
    -*) if [ "$action" = repoquery ]; then reject "repoquery $word"; else continue; fi ;;
  esac
  [ -n "$action" ] || { action=$word && continue; }
  name=${word%.x86_64} name=${name%.noarch} name=${name%.aarch64}
  case $name in
    epel-release | yum-utils | dnf-plugins-core | policycoreutils-python* | kernel-*) ;;
    httpd | mod_ssl) packages+=(apache2) ;;
    httpd-tools) packages+=(apache2-utils) ;;
    nginx-mod-*) packages+=("lib$name") ;;
    bind) packages+=(bind9) ;;
    bind-utils) packages+=(bind9-dnsutils) ;;
    bird) packages+=(bird2) ;;
    conntrack-tools) packages+=(conntrack conntrackd) ;;
    fence-agents-all) packages+=(fence-agents) ;;
    gcc-c++) packages+=(g++) ;;
    iproute) packages+=(iproute2) ;;
    iptables-services) packages+=(iptables-persistent) ;;
    iputils) packages+=(iputils-ping) ;;
    mariadb | mysql) packages+=(mariadb-client) ;;
    nc | nmap-ncat) packages+=(ncat) ;;
    nfs-utils) packages+=(nfs-kernel-server) ;;
    openssh-clients) packages+=(openssh-client) ;;
    openssl-devel) packages+=(libssl-dev) ;;
    libnl-devel | libnl3-devel) packages+=(libnl-genl-3-dev) ;;
    pacemaker | pcs) packages+=("$name" pacemaker pacemaker-cli-utils libxml2-utils) ;;
    pcre-devel | pcre2-devel) packages+=(libpcre2-dev) ;;
    popt-devel) packages+=(libpopt-dev) ;;
    zlib-devel) packages+=(zlib1g-dev) ;;
    procps-ng) packages+=(procps) ;;
    vim-enhanced) packages+=(vim) ;;
    *) packages+=("$name") ;;
  esac
done

apply_red_hat_defaults() {
  # pcs refuses a node that is in Debian's example cluster.
  if [[ " ${packages[*]} " = *' pacemaker '* && $(dpkg --verify corosync) != *corosync.conf* ]]; then
    rm /etc/corosync/corosync.conf
  fi
  if [[ " ${packages[*]} " = *' ipvsadm '* ]] && [ ! -e /etc/systemd/system/ipvsadm.service ]; then
    systemctl disable --quiet --now ipvsadm
    cp /usr/local/lib/lab/ipvsadm.service /etc/systemd/system
    systemctl daemon-reload
  fi
  # Debian has enabled the preinstalled keepalived, which would hide a forgotten `systemctl enable`.
  if [[ " ${packages[*]} " = *' keepalived '* ]] && [ ! -e /lab/machine/yum-keepalived ]; then
    touch /lab/machine/yum-keepalived
    systemctl is-active --quiet keepalived || systemctl disable --quiet keepalived
  fi
  if [ -d /etc/apache2/sites-enabled ] && [ ! -e /etc/httpd ]; then
    mkdir -p /etc/httpd/conf
    ln -s ../../apache2/apache2.conf /etc/httpd/conf/httpd.conf
    ln -s ../apache2/conf-enabled /etc/httpd/conf.d
    ln -s apache2 /var/log/httpd
    ln -s apache2ctl /usr/sbin/httpd
    ln -s apache2.service /usr/lib/systemd/system/httpd.service
    systemctl daemon-reload
  fi
  if [[ " ${packages[*]} " = *' nginx '* ]] && ! id nginx &> /dev/null; then
    useradd --system nginx
    # Without default_server, a server in conf.d takes precedence.
    sed -i 's|root /var/www/html|root /usr/share/nginx/html|; s/ default_server//' /etc/nginx/sites-available/default
  fi
}

case $action in
  install)
    # Like dnf, refresh package lists that are older than two days.
    [ -n "$(find /var/lib/apt/lists/partial -maxdepth 0 -mtime -2)" ] || apt-get update
    /usr/local/lib/lab/install-disabled.sh "${options[@]}" "${packages[@]}"
    apply_red_hat_defaults
    ;;
  remove | erase) apt-get remove "${options[@]}" "${packages[@]}" ;;
  update | upgrade) apt-get update && apt-get upgrade "${options[@]}" ;;
  makecache | check-update) apt-get update ;;
  clean) apt-get clean ;;
  info | repoquery) apt-cache show "${packages[@]}" ;;
  list | search) apt "$action" "${packages[@]}" ;;
  config-manager | repolist) echo "This node installs all packages from Debian's repository." ;;
  *) reject "${0##*/} $action" ;;
esac
