export const FRR_CONF = '/etc/frr/frr.conf';
export const START_SCRIPT_PATH = '/lab/start-frr-daemon.sh';

/** Returns the file that shows that a daemon has accepted frr.conf. */
export function getLoadedMarker(daemon: string): string {
  return `/run/frr/${daemon}.loaded`;
}

/**
 * Runs a daemon and loads frr.conf into it with vtysh, as FRR's frrcommon.sh does after every start. Unlike that script,
 * it stops a daemon that rejects a statement, so that the node does not start.
 */
export const START_SCRIPT = `# Usage: start-frr-daemon.sh DAEMON 'DAEMON_TO_CONFIGURE...' COMMAND...
name=$1 targets=$2
shift 2
# The daemons run as root without DAC_OVERRIDE, and could not write to Debian's folder.
[ -O /var/log/frr ] || { rm -rf /var/log/frr && mkdir -p /var/log/frr; }
rm -f "/run/frr/$name.vty"
{
  until [ -S "/run/frr/$name.vty" ]; do kill -0 $$ || exit; sleep 0.02; done
  for target in $targets; do
    vtysh -d "$target" -f ${FRR_CONF} || { kill -KILL $$; exit; }
  done
  echo loaded > "${getLoadedMarker('$name')}"
} &
exec "$@"
`;
