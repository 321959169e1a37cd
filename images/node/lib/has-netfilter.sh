#!/bin/sh
# Succeeds unless the kernel is User-Mode Linux without images/uml-modules. There, asking for netfilter would end a test.
[ ! -e /proc/exitcode ] || [ -d "/lib/modules/$(uname -r)/updates" ]
