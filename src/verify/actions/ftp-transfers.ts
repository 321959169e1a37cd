import { listUnresponsiveNodes } from '../../cluster/faults/server-effects.ts';
import { ObservationError } from '../../core/errors/observation-error.ts';
import type { FtpMode } from '../../core/model/keywords.ts';
import { getDirectors } from '../../core/model/lookup.ts';
import { getRealServers, isVirtualService, type Service } from '../../core/model/service.ts';
import { formatList } from '../../core/text/format.ts';
import { quoteArgument, scriptCommand, shellCommand } from '../../core/util/shell.ts';
import { getFtpOptions, listFtpModes, listPassivePortLimits } from '../../nodes/apps/ftp.ts';
import { GuestFailure } from '../../runtime/virtual/guest.ts';
import { dependsOnClientAddress } from '../analysis/client-addresses.ts';
import {
  type FtpTransfer,
  type FtpTransfers,
  findDataConnectionNeed,
  parseFtpBatch,
  selectMode,
  TRANSFER_WRITE_OUT,
} from '../analysis/ftp.ts';
import type { RequestBatch } from '../analysis/requests.ts';
import type { Testbed } from '../collect/testbed.ts';
import { PROBE_TIMEOUT_MS } from '../recording/entries.ts';
import type { Action } from './action.ts';
import { reachMissedServers } from './reach-servers.ts';
import {
  type BatchOptions,
  formatClientCommand,
  recordBatch,
  sendBatch,
  withExtraClientAddresses,
} from './requests.ts';

/** For each mode in one batch. Even if all time out, curl ends before the timeout of a command. */
const MAX_TRANSFERS = 4;
/** A server of the user's may look up the client's name, or delay the refusal of a login by several seconds. */
const LOGIN_TIMEOUT_MS = 8000;

/** Downloads a file from each real server in service, in each mode. curl is slow to start, so a batch has all modes. */
export function createFtpAction(service: Service): Action<FtpTransfers> {
  const modes = listFtpModes(service);
  const run = async (testbed: Testbed) => {
    const batches: RequestBatch<FtpTransfer>[] = [];
    const send = async (serverCount: number, description: string, sources: readonly string[] = []) => {
      const count = modes.length * Math.min(serverCount, MAX_TRANSFERS);
      const options = { count, description, sources, ...(service.hasCustomServers && { timeoutMs: LOGIN_TIMEOUT_MS }) };
      const batch = await recordBatch(testbed, service, options, (all) => runCurl(testbed, service, all));
      batches.push(batch);
      return batch;
    };
    const serverCount = Math.max(2, getRealServers(service).length);
    const addressCount = dependsOnClientAddress(testbed.lab, service) ? Math.min(serverCount, MAX_TRANSFERS) : 0;
    await withExtraClientAddresses(testbed, service, addressCount, (sources) => send(serverCount, 'directly', sources));
    const select = (batch: RequestBatch<FtpTransfer>, mode: FtpMode) => selectMode(testbed.recording, batch, mode);
    if (isVirtualService(service))
      for (const mode of modes) {
        const earlier = batches.map((batch) => select(batch, mode));
        await reachMissedServers(testbed, service, earlier, async (count, description) => [
          select(await send(count, description), mode),
        ]);
      }
    const helperPorts = await readHelperPorts(testbed);
    return { batches, helperPorts, limitAttempts: await tryPortLimits(testbed, service, helperPorts) };
  };
  return { name: `transfer files from ${service.name}`, run };
}

/** @throws ObservationError if curl ends without the result of a transfer. */
async function runCurl(testbed: Testbed, service: Service, options: BatchOptions): Promise<readonly FtpTransfer[]> {
  const { client, count, timeoutMs, sources = [] } = options;
  const modes = listFtpModes(service);
  const transfers = modes.flatMap((mode) =>
    Array.from({ length: count / modes.length }, (_, i) => ({ mode, source: sources[i % sources.length] })),
  );
  const listOptions = (
    target: Service,
    { mode, source }: (typeof transfers)[number],
    quote: (text: string) => string,
  ) => [
    `--max-time ${timeoutMs / 1000}`,
    ...(source ? [`--interface ${source}`] : []),
    ...getFtpOptions(target, mode, quote),
    '--output /dev/null',
  ];
  const configs = transfers.map((transfer) =>
    [...listOptions(service, transfer, JSON.stringify), '--dump-header -', `--write-out "${TRANSFER_WRITE_OUT}"`].join(
      '\n',
    ),
  );
  const output = await testbed.tryRun(client, scriptCommand('ftp-batch', service.vip, ...configs));
  const results = parseFtpBatch(service, transfers, output);
  if (results.length < count)
    throw new ObservationError(
      `curl on ${client} exited with code ${output.code}: ${output.stderr.trim().slice(-200)}`,
    );
  return results.map((result, i) => {
    const source = transfers[i]?.source;
    const curl = `curl -v ${listOptions(withoutPassword(service), { mode: result.mode, source }, quoteArgument).join(' ')}`;
    return result.ok
      ? result
      : { ...result, command: formatClientCommand(testbed.lab, service, { client, source }, curl) };
  });
}

async function tryPortLimits(testbed: Testbed, service: Service, helperPorts: FtpTransfers['helperPorts']) {
  const need = findDataConnectionNeed(testbed.lab, service);
  // The helper forwards only a port that a server has announced.
  const usesHelper = need === 'helper' && Object.values(helperPorts).flat().length > 0;
  const attempts: RequestBatch[] = [];
  for (const port of need && !usesHelper ? listPassivePortLimits(testbed.lab, service) : [])
    attempts.push(
      await sendBatch(testbed, { ...service, app: 'connect' }, { port, count: 1, timeoutMs: PROBE_TIMEOUT_MS }),
    );
  return attempts;
}

/** Given only a name, curl asks for the password. */
function withoutPassword(service: Service): Service {
  const [user] = service.ftp?.user?.split(':') ?? [];
  return user ? { ...service, ftp: { ...service.ftp, user } } : service;
}

/**
 * Prints the ports on which ip_vs_ftp looks for FTP, if it is loaded. In virtual time, the further lines show how this node has
 * asked for it. See images/node/lib/log-modprobe.sh.
 */
const HELPER_SCRIPT = `read -r ports < /sys/module/ip_vs_ftp/parameters/ports || exit 0
echo "$ports"
[ -z "$LAB_VIRTUAL_TIME" ] ||
  exec grep -hsE '^([a-z]+ +)?ip.vs.ftp|^ports=' /etc/modules-load.d/*.conf /etc/modules /etc/modprobe.d/*.conf /run/lab/modules`;

/** @throws GuestFailure if directors that share a kernel would not all have the same module on their own machines. */
async function readHelperPorts(testbed: Testbed): Promise<FtpTransfers['helperPorts']> {
  const down = listUnresponsiveNodes(testbed.recording.faultsAt());
  const names = getDirectors(testbed.lab).flatMap(({ name }) => (down.includes(name) ? [] : name));
  const read = async (name: string) => {
    const { stdout } = await testbed.tryRun(name, shellCommand(HELPER_SCRIPT));
    const [ports = '', ...lines] = stdout.split('\n');
    const isBlocked = lines.some((line) => /^(install|blacklist) /.test(line));
    const isRequested = !isBlocked && lines.some((line) => /^ip.vs.ftp\b/.test(line));
    const requestedPorts = /ports=([\d,]+)/.exec(lines.join(' '))?.[1] ?? '21';
    return { name, ports, ownPorts: isRequested ? requestedPorts : '' };
  };
  const directors = await Promise.all(names.map(read));
  const others = directors.flatMap(({ name, ports, ownPorts }) => (ports === ownPorts ? [] : name));
  if (testbed.clock.isVirtual && others.length > 0)
    throw new GuestFailure(
      'needs-real-time',
      `${formatList(others)} would have the ip_vs_ftp of another node, because all share one kernel in virtual time`,
      'use `--clock auto`, which repeats the lab in real time',
    );
  return Object.fromEntries(directors.map(({ name, ports }) => [name, ports ? ports.split(',').map(Number) : []]));
}
