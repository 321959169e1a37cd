import type { HealthTimers } from '../../core/model/service.ts';
import type { TableEntryKey } from '../drivers/table-entry.ts';

/** One health checker of a running keepalived. */
export interface CheckerStatus extends HealthTimers {
  /** As keepalived prints it: `[10.0.0.100]:tcp:80`, `FWM 7` or `[GROUP]:0`. */
  readonly virtualServer: string;
  /** The real server's address. */
  readonly realServer: string;
  readonly port: number;
  /** The checker's keyword, such as TCP_CHECK. */
  readonly method: string;
  /** The endpoint that it connects to, or an empty string. */
  readonly destination: string;
  /** `pending`: no result yet. `retrying`: the last attempt failed, but retries remain. */
  readonly state: 'suspended' | 'pending' | 'passing' | 'retrying' | 'down';
  readonly warmupMs: number;
  readonly pages: number;
}

/** Prints the uptime of the checker process in seconds, and then its checkers. It prints nothing if there is none. */
export const DUMP_CHECKERS_COMMAND = ['dump-checkers'];

const CHECKER_HEADING = /^ (\S.*) -> \[(.+)\]:(?:\w+:)?(\d+)\n/;

const fieldPatterns = new Map<string, RegExp>();

/** A dump can have thousands of fields, and compiling a pattern for each would take most of the time. */
function getFieldPattern(label: string): RegExp {
  const pattern = fieldPatterns.get(label) ?? new RegExp(`^ +(?:${label}) = ([^,\n]*)`, 'm');
  fieldPatterns.set(label, pattern);
  return pattern;
}

/**
 * Parses the checkers in keepalived_check.data (dump_checker in check/check_api.c). keepalived 2.0, which DPVS uses, has
 * different labels and prints seconds instead of microseconds.
 */
export function parseCheckerDump(text: string): CheckerStatus[] {
  return text.split(/^(?= ?\S)/m).flatMap((block) => {
    const [, virtualServer, realServer = '', port] = CHECKER_HEADING.exec(block) ?? [];
    if (virtualServer === undefined) return [];
    const read = (label: string) => getFieldPattern(label).exec(block)?.[1] ?? '';
    const readMs = (label: string) =>
      (Number.parseFloat(read(label)) || 0) * (read(label).endsWith('us') ? 0.001 : 1000);
    return {
      virtualServer,
      realServer,
      port: Number(port),
      method: read('Keepalive method'),
      destination: read('Dest').replace(/^\[([\d.]+)\]/, '$1'),
      state: parseState(read),
      intervalMs: readMs('Delay loop'),
      warmupMs: readMs('Warmup'),
      timeoutMs: readMs('[Tt]imeout'),
      retry: Number(read('Retries|Retry count')),
      retryDelayMs: readMs('Retry delay|Delay before retry'),
      pages: block.split('Checked url = ').length - 1,
    };
  });
}

function parseState(read: (label: string) => string): CheckerStatus['state'] {
  const isSet = (label: string) => ['yes', '1'].includes(read(label));
  if (!isSet('Enabled')) return 'suspended';
  if (!isSet('Has run')) return 'pending';
  if (!isSet('Up|Is up')) return 'down';
  return Number(read('Retries iterations|Retries left before fail')) > 0 ? 'retrying' : 'passing';
}

/**
 * Selects the checkers of a table entry. Those of a virtual_server_group carry only the group's name, so they are
 * matched by real server.
 */
export function selectEntryCheckers(
  checkers: readonly CheckerStatus[],
  { protocol, address, port }: TableEntryKey,
  realServers: readonly { readonly address: string; readonly port: number }[],
): CheckerStatus[] {
  const name = protocol === 'fwm' ? `FWM ${address}` : `[${address}]:${protocol}:${port}`;
  const direct = checkers.filter((c) => c.virtualServer === name);
  if (direct.length > 0) return direct;
  const grouped = checkers.filter((c) => /\]:\d+$/.test(c.virtualServer));
  return realServers.flatMap((server) => {
    const onHost = grouped.filter((c) => c.realServer === server.address);
    const onPort = onHost.filter((c) => c.port === server.port);
    return onPort.length > 0 ? onPort : onHost;
  });
}
