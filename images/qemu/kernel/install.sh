#!/bin/sh
# Usage: install.sh SOURCE OUT
# Installs a kernel from SOURCE (bzImage or vmlinux, and lib/modules/NAME) into OUT: boot/vmlinux, the modules, and the
# release name in lab/qemu-release.
set -eu
source_dir=$1 out=$2

fail() {
  echo "$1" >&2
  exit 1
}

image=
for name in vmlinux bzImage; do
  [ ! -e "$source_dir/$name" ] || image=$source_dir/$name
done
[ -n "$image" ] || fail 'the folder contains neither bzImage nor vmlinux'
name=$(ls "$source_dir/lib/modules" 2> /dev/null) || fail 'the folder has no lib/modules: make modules_install INSTALL_MOD_PATH=FOLDER'
[ "$(echo "$name" | wc -l)" = 1 ] || fail "lib/modules has several kernels: $(echo "$name" | tr '\n' ' ')"
case $name in -* | *[!A-Za-z0-9._+~-]*) fail "$name is not a valid kernel release name" ;; esac

# Keep only the modules needed for networking.
modules=$out/usr/lib/modules/$name
mkdir -p "$modules/kernel/drivers/net" "$out/boot" "$out/lab"
cd "$source_dir/lib/modules/$name"
cp modules.builtin modules.builtin.modinfo modules.order "$modules/" 2> /dev/null || true
for part in net lib crypto arch fs/fuse drivers/vhost drivers/virtio drivers/uio drivers/net/bonding drivers/net/ipvlan drivers/net/vxlan; do
  [ ! -d "kernel/$part" ] || { mkdir -p "$modules/kernel/$part" && cp -r "kernel/$part/." "$modules/kernel/$part"; }
done
rm -rf "$modules/kernel/arch/x86/kvm"
cp kernel/drivers/net/*.ko* "$modules/kernel/drivers/net/"
find "$modules" -name '*.ko.xz' -exec xz -d {} +
ln -s usr/lib "$out/lib"
depmod -b "$out" "$name"
sh /kernel/early.sh "$out" "$name"
rm "$out/lib"

# Extracts the ELF kernel from a compressed image.
extract_vmlinux() {
  # shellcheck disable=SC2013 # numbers
  for offset in $(grep -obUaP "$1" "$image" | cut -d : -f 1); do
    tail -c "+$((offset + 1))" "$image" | $2 > "$out/boot/vmlinux" 2> /dev/null || true
    [ "$(head -c 4 "$out/boot/vmlinux" | tail -c 3)" != ELF ] || return 0
  done
  return 1
}
# An arm64 image is not ELF. QEMU accepts it as is, compressed or not.
if [ "$(head -c 4 "$image" | tail -c 3)" = ELF ] || [ "$(uname -m)" = aarch64 ]; then
  cp "$image" "$out/boot/vmlinux"
else
  extract_vmlinux '\x28\xb5\x2f\xfd' 'zstd -dcq' || extract_vmlinux '\xfd7zXZ\x00' 'xz -dcq --single-stream' || extract_vmlinux '\x1f\x8b\x08' 'gzip -dcq' || fail "$image is not compressed with zstd, xz or gzip"
fi
echo "$name" > "$out/lab/qemu-release"
