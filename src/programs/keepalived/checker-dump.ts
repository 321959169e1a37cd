import type { CheckerProcess, CheckerStatus } from '../drivers/checkers.ts';
import type { RunInNode } from '../drivers/driver.ts';

/** Asks keepalived for its checkers. Unlike the log, this shows every kind, however long ago it last changed state. */
export async function readCheckerProcess(run: RunInNode): Promise<CheckerProcess> {
  const [uptimeSeconds, ...dump] = (await run(['dump-checkers'])).trim().split('\n');
  if (!uptimeSeconds) return {};
  const uptimeMs = 1000 * Number(uptimeSeconds);
  return dump.length > 0 ? { uptimeMs, checkers: parseCheckerDump(dump.join('\n')) } : { uptimeMs };
}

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
