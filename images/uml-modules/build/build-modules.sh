#!/bin/bash
# Usage: build-modules.sh SOURCE OUT
# Builds the modules for the image's User-Mode Linux, and installs them below OUT.
set -euo pipefail
here=${0%/*} out=$2
cd "$1"
release=$(cat /lab/uml-release)

# The symbols of the kernel itself are unknown here, so modpost cannot resolve them.
build() {
  make -j "$(nproc)" ARCH=um HOSTCFLAGS=-O0 "KERNELRELEASE=$release" KBUILD_MODPOST_WARN=1 "$@" 2>&1 | sed -u '/^WARNING/d'
}

# These options change modules only. NF_TABLES_ARP and NF_CONNTRACK_ZONES would change structures of the kernel itself.
{
  linux.uml --showconfig | grep -v DEBUG_INFO
  printf 'CONFIG_%s=y\n' NF_TABLES_{INET,IPV4,IPV6,NETDEV}
  printf 'CONFIG_%s=m\n' NFT_{NAT,SYNPROXY,FLOW_OFFLOAD,FIB_{IPV4,IPV6,INET,NETDEV},{DUP,FWD,REJECT}_NETDEV,DUP_IPV{4,6}} IP_VS_TWOS
} > .config
cp "$here/lab_carrier.c" net/netfilter
echo 'obj-m += lab_carrier.o' >> net/netfilter/Makefile
echo "CFLAGS_nf_tables_api.o += -include $here/report-unsupported.h" >> net/netfilter/Makefile
build olddefconfig modules_prepare

# Debian's own expressions are replaced too, because they share structures with nf_tables that any release may change.
mapfile -t modules < <(sed -n 's|^kernel/\(net/netfilter/nft_.*\.ko\):.*|\1|p' "/lib/modules/$release/modules.dep")
modules+=(
  net/netfilter/{nf_tables,nf_nat,nf_dup_netdev,lab_carrier,ipvs/ip_vs_twos}.ko
  net/netfilter/nft_{chain_nat,nat,synproxy,flow_offload,reject_inet,fib,fib_inet,{dup,fib,fwd,reject}_netdev}.ko
  net/ipv4/netfilter/nft_{dup,fib,reject}_ipv4.ko
  net/ipv6/netfilter/nft_{dup,fib,reject}_ipv6.ko
)
build "${modules[@]}"

# The kernel has fib6_lookup, but exports it only if it is built together with this module. firewalld needs the module.
printf '#!/bin/sh\nmount -t proc proc /proc\ngrep -w fib6_lookup /proc/kallsyms\necho o > /proc/sysrq-trigger\nsleep 10\n' > /print-symbol
chmod +x /print-symbol
address=$(UML_MEMORY_FOLDER=/tmp timeout 120 setsid --wait /usr/local/lib/lab/uml.sh 64 /print-symbol | sed -n 's/ [tT] fib6_lookup.*//p') || true
module=net/ipv6/netfilter/nft_fib_ipv6.ko
[ -z "$address" ] || { ld -r "--defsym=fib6_lookup=0x$address" -o linked.ko $module && mv linked.ko $module; }

install -D -m 644 -t "$out/usr/lib/modules/$release/updates" "${modules[@]}"
mkdir "$out/lab"
cp debian-version "$out/lab/uml-modules"
# Reports name the versions of both the kernel and the modules.
echo "$(cat /lab/uml-package) with modules from Linux $(cat debian-version)" > "$out/lab/uml-package"
sed "s/^user-mode-linux .*/user-mode-linux $(cat "$out/lab/uml-package")/" /lab/versions > "$out/lab/versions"
