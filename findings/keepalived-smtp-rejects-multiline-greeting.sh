#!/usr/bin/env bash
# Version: keepalived 2.3.3 (Debian's 1:2.3.3-1), Linux 7.2.7.
# Behaviour: SMTP_CHECK fails on a greeting of two lines, which RFC 5321 §4.2 allows.
# Guessed: the checker reads up to the line that starts with `220` and a space.
# Seen: a server with a one-line greeting is up (port 1001). With two lines it is down, for a "Bad greeting banner".
. "$(dirname "$0")/lib/director.bash"

seen=$(director << 'GUEST'
session='read; printf "250 mail\r\n"; read; printf "221 bye\r\n"'
serve TCP-LISTEN:1001 <<< 'printf "220 mail ready\r\n";'"$session"
serve TCP-LISTEN:1002 <<< 'printf "220-mail\r\n220 ready\r\n";'"$session"
start_keepalived << CONF
$(check 1001 SMTP_CHECK 'helo_name lb')
$(check 1002 SMTP_CHECK 'helo_name lb')
CONF
results 2
grep -o 'Bad greeting banner.*' log
GUEST
)
expect "$seen" << 'SEEN'
port 1001: up
port 1002: down
Bad greeting banner from server [192.0.2.254]:1002
SEEN
