# shellcheck shell=bash
# Sourced by a finding about IPVS or keepalived: Linux 7.2.7, ipvsadm 1.31 and keepalived 2.3.3.
#
#   director < SCRIPT         runs the script on a director whose interface lan is in 192.0.2.0/24
#
# In the script:
#   start_keepalived < CONF   starts keepalived, which logs to the file log
#   await_servers N           waits until the table has N real servers
#   serve ADDRESS < SCRIPT    answers each client of a socat address, such as TCP-LISTEN:80, with the script
#   check PORT TYPE LINE...   prints a virtual server whose real server 192.0.2.254:PORT has this checker
#   results N                 waits for the first results of N checks, and prints for each port whether its server is up
#   dump NAME N PATTERN       prints the lines of keepalived's dump /tmp/NAME.data that match, once there are N of them
# shellcheck source=debian.bash
. "$(dirname "${BASH_SOURCE[0]}")/debian.bash"
kernel_install kernel forky 7.2um1
guest_install root trixie ipvsadm=1:1.31-5 keepalived=1:2.3.3-1 socat

cat > "$WORK/prelude" << 'GUEST'
ip link add lan type dummy
ip link set lan multicast on up
ip address add 192.0.2.254/24 dev lan

start_keepalived() {
  cat > keepalived.conf
  keepalived --dont-fork --log-console --no-syslog --use-file "$PWD/keepalived.conf" > log 2>&1 &
  keepalived=$!
}
await_servers() {
  until (($(ipvsadm-save -n | grep -c '^-a') >= $1)); do sleep 0.2; done
}
serve() {
  local script=$(mktemp)
  cat > "$script"
  socat "$1,fork,reuseaddr" "EXEC:bash $script" 2> /dev/null &
  until [[ $(ss -Hltun "sport = :${1#*:}") ]]; do sleep 0.1; done
}
check() {
  printf '%s\n' "virtual_server 198.51.100.1 $1 {" 'protocol TCP' 'lvs_sched rr' 'lvs_method NAT' 'warmup 0' 'inhibit_on_failure' \
    "real_server 192.0.2.254 $1 {" "$2 {" 'retry 0' "${@:3}" '}' '}' '}'
}
results() {
  until (($(grep -cE ' succe(ss|ed)|Disabling service' log) >= $1)); do sleep 0.2; done
  sleep 0.5 # keepalived logs a change before it makes it
  ipvsadm-save -n | awk '$1 == "-a" { sub(/.*:/, "", $5); print "port " $5 ": " ($8 ? "up" : "down") }' | sort
}
dump() {
  kill -USR1 "$keepalived"
  until (($(grep -shE "$3" "/tmp/$1.data" | wc -l) >= $2)); do sleep 0.2; done
  grep -E "$3" "/tmp/$1.data" | sed 's/^ *//'
}
GUEST

director() {
  cat "$WORK/prelude" - | guest_run kernel root
}
