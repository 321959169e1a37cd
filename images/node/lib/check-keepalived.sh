#!/bin/sh
# Usage: check-keepalived.sh strict|lenient [KEEPALIVED_OPTION...]
# Runs `keepalived --config-test` and prints the first few lines, since one unknown keyword often causes a cascade of
# errors. keepalived uses the same exit code for every problem. This script fails only if a problem is fatal
# (vrrp_complete_init in vrrp/vrrp.c, keepalived 2.3) or, if strict, makes keepalived skip part of the file.
# Otherwise keepalived runs as it would in production, and the configuration.clean check reports the warnings. Exit
# code 6 (a script without enable_script_security, see keepalived(8)) is accepted.
#
# With script security and no script_user, scripts run as keepalived_script. That user exists only while needed,
# because keepalived does not run scripts as root once it exists.
set -u
mode=$1
shift
case $(grep -rhosE '^[^#!]*(enable_script_security|script_user|keepalived_script)' /etc/keepalived) in
  *keepalived_script*) needs_user=yes ;;
  *script_user*) needs_user= ;;
  *enable*) needs_user=yes ;;
  *) needs_user= ;;
esac
if [ -n "$needs_user" ] && ! grep -q '^keepalived_script:' /etc/passwd; then
  useradd --system --no-create-home --comment lvslab --shell /usr/sbin/nologin keepalived_script
elif [ -z "$needs_user" ] && grep -q '^keepalived_script:.*:lvslab:' /etc/passwd; then
  userdel --force keepalived_script 2> /dev/null
fi
output=$(keepalived --config-test "$@" 2>&1)
code=$?
if [ -z "$output" ]; then
  [ $code -ne 6 ] || code=0
  exit $code
fi
max_lines=10
printf '%s\n' "$output" | head -n $max_lines
rest=$(($(printf '%s\n' "$output" | wc -l) - max_lines))
[ $rest -le 0 ] || echo "and $rest more lines"
[ $code -eq 0 ] || [ $code -eq 6 ] && exit 0
skipped_pattern="Unknown keyword|[Mm]issing (a parameter|terminating|')|Extra '|Unexpected '|[Uu]nmatched|Unterminated|Unable to (read|find)"
skipped_pattern="$skipped_pattern|[Ss]kipping|- removing$|(ignoring|disabling) instance|has no (real servers|virtual router)|doesn't exist"
fatal_pattern="router id must be set|VRID .* not valid|VRID conflict|both use VRID|([Uu]nknown|[Nn]on-existent) interface|No VIP specified; at least one is required"
fatal_pattern="$fatal_pattern|no interface specified|not supported in strict mode|must have unicast_src_ip|link-local address required"
[ "$mode" = lenient ] || fatal_pattern="$fatal_pattern|$skipped_pattern"
! printf '%s\n' "$output" | grep -qE "$fatal_pattern"
