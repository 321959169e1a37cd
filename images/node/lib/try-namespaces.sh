#!/bin/sh
# Tests whether a process may enter a network namespace, which needs CAP_SYS_ADMIN (setns(2)).
set -eu
nsenter --net=/proc/self/ns/net true
