#!/bin/sh
# Usage: install.sh ROOT PROGRAMS LIBRARIES
# Copies a DPVS build to /usr/local/dpvs from the image file system at ROOT. PROGRAMS and LIBRARIES are colon-separated
# search paths within it. Only missing libraries are copied. try-dpvs.sh reports missing programs later.
set -eu
root=$1 programs=$2 libraries=$3
bin=/usr/local/dpvs/bin lib=/usr/local/dpvs/lib
mkdir -p "$bin" "$lib"
echo "$lib" > /etc/ld.so.conf.d/zz-dpvs.conf

# Prints the first match for a file name in a search path. Symlinks resolve relative to ROOT.
find_in() {
  name=$1
  folders=$2:
  while [ -n "$folders" ]; do
    file=$root/${folders%%:*}/$name
    folders=${folders#*:}
    links=0
    while [ -L "$file" ] && [ "$links" -lt 10 ]; do
      links=$((links + 1))
      target=$(readlink "$file")
      case $target in /*) file=$root$target ;; *) file=${file%/*}/$target ;; esac
    done
    if [ -f "$file" ] && [ ! -L "$file" ]; then
      echo "$file"
      return
    fi
  done
}

list_missing_libraries() {
  for file in "$bin"/* "$lib"/*; do
    if [ -f "$file" ]; then ldd "$file" 2> /dev/null || true; fi
  done | sed -n 's/^[[:space:]]*\([^ /]*\) => not found$/\1/p' | sort -u
}

for program in dpvs dpip ipvsadm keepalived; do
  file=$(find_in "$program" "$programs")
  if [ -n "$file" ]; then install -m 755 "$file" "$bin/$program"; fi
done
# A library that is copied may need others.
previous=-
while missing=$(list_missing_libraries) && [ "$missing" != "$previous" ]; do
  previous=$missing
  for library in $missing; do
    file=$(find_in "$library" "$libraries")
    if [ -n "$file" ]; then install -m 644 "$file" "$lib/$library"; fi
  done
  ldconfig
done
