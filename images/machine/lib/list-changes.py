#!/usr/bin/python3 -B
"""Prints, as JSON, the files of a blank node that differ from those of its image and its packages."""
import glob
import grp
import hashlib
import json
import os
import pwd
import re
import stat
from pathlib import Path

STATE = Path('/lab/machine')
# The layers of the overlay, on a kernel that has one. See mount-disk.sh.
UPPER, IMAGE = f'{STATE}/layers/upper', f'{STATE}/image'
HAS_OVERLAY = os.path.isdir(UPPER)
# Temporary files, accounts, and what the installation of the same packages creates again.
IGNORED = re.compile(r"""
    /(dev|fabric|lab|proc|run|sys|tmp)
  | /var/lib/frr | /etc/frr/.*\.sav | .*/\.history_frr
  | /var/(backups|cache|log/.*\.log|tmp)
  | /var/lib/(apache2|apt|dbus|dpkg|nginx|pam|private|sudo|systemd|ucf|pacemaker/pengine)
  | /etc/(alternatives|credstore.*|hostname|ld\.so\.cache|\.pwd\.lock|\.updated|resolv\.conf|mtab|(passwd|group|g?shadow|sub[ug]id)-?)
  | /etc/iproute2/rt_addrprotos\.d/keepalived\.conf
  | /usr/share/(mime|man) | .*/(__pycache__|\.ansible|\.bash_history|\.lesshst|\.viminfo|\.wget-hsts)
""", re.VERBOSE)


def read_lines(pattern):
    return [line for path in glob.glob(pattern) for line in Path(path).read_text(errors='replace').splitlines()]


packaged = set(read_lines('/var/lib/dpkg/info/*.list'))
digests = {'/' + line[34:]: line[:32] for line in read_lines('/var/lib/dpkg/info/*.md5sums')}
digests.update(re.findall(r'^ (/\S+) ([0-9a-f]{32})$', Path('/var/lib/dpkg/status').read_text(), re.MULTILINE))
users = {user.pw_uid: user.pw_name for user in pwd.getpwall()}
groups = {group.gr_gid: group.gr_name for group in grp.getgrall()}
created_ns, saved_ns = ((STATE / name).stat().st_mtime_ns for name in ('created', 'saved'))
# The user has changed a file that dpkg has not touched since.
installed_ns = (STATE / 'known-files').stat().st_mtime_ns


def is_copy(path, info):
    """An overlay also copies a file that is only opened for writing, and the folders above a file."""
    if not HAS_OVERLAY or not os.path.lexists(IMAGE + path):
        return False
    original = os.lstat(IMAGE + path)
    fields = ['st_mode', 'st_uid', 'st_gid'] + ([] if stat.S_ISDIR(info.st_mode) else ['st_size', 'st_mtime_ns'])
    return all(getattr(info, field) == getattr(original, field) for field in fields)


def walk(folder):
    for name in sorted(os.listdir(UPPER + folder if HAS_OVERLAY else folder)):
        path = os.path.join(folder, name)
        # The upper layer has a marker in place of a deleted file.
        if IGNORED.fullmatch(path) or not os.path.lexists(path):
            continue
        info = os.lstat(path)
        if not is_copy(path, info):
            yield path, info
        if stat.S_ISDIR(info.st_mode):
            yield from walk(path)


def describe(path, info):
    owner = f'{users.get(info.st_uid, info.st_uid)}:{groups.get(info.st_gid, info.st_gid)}'
    mode = stat.S_IMODE(info.st_mode)
    change = {'path': path, 'owner': owner, 'mode': mode, 'isUnsaved': info.st_ctime_ns > saved_ns}
    is_plain = path in packaged and owner == 'root:root' and mode in (0o644, 0o755, 0o777)
    is_untouched = is_plain and info.st_ctime_ns <= installed_ns
    if stat.S_ISDIR(info.st_mode):
        return not (is_plain and mode == 0o755) and {**change, 'type': 'folder'}
    if stat.S_ISLNK(info.st_mode):
        target = os.readlink(path)
        return not is_untouched and not target.startswith('/etc/alternatives/') and {**change, 'type': 'link', 'target': target}
    if not stat.S_ISREG(info.st_mode) or path.startswith('/var/log/'):
        return None
    if digests.get(path) != hashlib.md5(Path(path).read_bytes()).hexdigest():
        return {**change, 'type': 'file'}
    return not is_untouched and {**change, 'type': 'permissions'}


changes = [describe(path, info) for path, info in walk('/') if info.st_ctime_ns > created_ns]
known = sorted(set(read_lines(str(STATE / 'known-files'))))
deleted = [path for path in known if not os.path.lexists(path) and not IGNORED.fullmatch(path)]
print(json.dumps({'changed': [change for change in changes if change], 'deleted': deleted}))
