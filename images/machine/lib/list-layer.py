#!/usr/bin/python3 -BIS
"""Prints what a copy of a blank node needs beside its image: `+PATH` for each file to add, and `-PATH` for each to remove first."""
import os
import re
import stat
import sys

# The upper layer of the node's overlay: on its disk (mount-disk.sh), or in a guest with virtual time.
UPPER = next(path for path in ('/lab/machine/layers/upper', '/lab/machine/guest-upper') if os.path.isdir(path))
# The lab's own files, and large ones that no service reads.
IGNORED = re.compile(r"""
    /(dev|fabric|lab|proc|run|sys|tmp) | /etc/hostname | /usr/sbin/modprobe
  | /var/(cache/(apt|debconf|man)|lib/apt/lists|log/journal) | /usr/share/(doc|man)
""", re.VERBOSE)
# They are written before the overlay is mounted, or are in memory.
OTHER_FILES = re.compile(r'/etc/(hosts|machine-id|resolv\.conf|ssh/ssh_host_.*) | /run/(?!.*\.(pid|lock|reboot)$|utmp$).*', re.VERBOSE)


def emit(sign, path):
    sys.stdout.buffer.write(sign.encode() + os.fsencode(path[1:]) + b'\0')


def hides_image(folder):
    """Returns whether a folder has been replaced or renamed (the kernel's overlayfs.rst)."""
    return any(name in ('trusted.overlay.opaque', 'trusted.overlay.redirect') for name in os.listxattr(UPPER + folder))


def walk(folder, layer):
    for entry in sorted(os.scandir(layer + folder), key=lambda entry: entry.name):
        path = os.path.join(folder, entry.name)
        if IGNORED.fullmatch(path):
            continue
        info = entry.stat(follow_symlinks=False)
        if stat.S_ISCHR(info.st_mode) and info.st_rdev == 0:
            emit('-', path)  # a whiteout
        elif stat.S_ISDIR(info.st_mode):
            is_replaced = layer == UPPER and hides_image(path)
            if is_replaced:
                emit('-', path)
            emit('+', path)
            walk(path, '' if is_replaced else layer)
        elif not stat.S_ISSOCK(info.st_mode):
            emit('+', path)


walk('/', UPPER)
for top in ('/run', '/tmp'):
    emit('+', top)
walk('/tmp', '')
for top in ('/etc', '/etc/ssh', '/run'):
    for entry in os.scandir(top):
        if entry.is_file() and OTHER_FILES.fullmatch(entry.path):
            emit('+', entry.path)
