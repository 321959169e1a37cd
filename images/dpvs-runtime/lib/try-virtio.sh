#!/bin/sh
# Starts DPVS in this guest on its virtio NIC, with KNI.
exec /usr/local/lib/lab/try-dpvs.sh on virtio
