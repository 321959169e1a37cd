import { ObservationError } from '../../core/errors/observation-error.ts';
import type { FtpMode } from '../../core/model/keywords.ts';
import { getDirectors } from '../../core/model/lookup.ts';
import { getRealServers, isVirtualService, type Service } from '../../core/model/service.ts';
import { formatList } from '../../core/text/format.ts';
import { quoteArgument, scriptCommand, shellCommand } from '../../core/util/shell.ts';
import { getFtpOptions } from '../../nodes/apps/ftp.ts';
import { GuestFailure } from '../../runtime/virtual/guest.ts';
import { dependsOnClientAddress } from '../analysis/client-addresses.ts';
import { type FtpTransfer, type FtpTransfers, parseFtpBatch, TRANSFER_WRITE_OUT } from '../analysis/ftp.ts';
import type { RequestBatch } from '../analysis/requests.ts';
import type { Testbed } from '../collect/testbed.ts';
import type { Action } from './action.ts';
import { reachMissedServers } from './reach-servers.ts';
import { type BatchOptions, recordBatch, withExtraClientAddresses } from './requests.ts';

/** Of more servers, those that the transfers have missed are then put in service alone. */
const MAX_TRANSFERS = 8;
/** A server of the user's may look up the client's name, or delay the refusal of a login by several seconds. */
const LOGIN_TIMEOUT_MS = 10_000;

/** Downloads a file from each real server in service, with data connections of one mode. */
export function createFtpAction(service: Service, mode: FtpMode): Action<FtpTransfers> {
  const run = async (testbed: Testbed) => {
    const batches: RequestBatch<FtpTransfer>[] = [];
    const send = async (count: number, description: string, sources: readonly string[] = []) => {
      const options = { count, description, sources, ...(service.hasCustomServers && { timeoutMs: LOGIN_TIMEOUT_MS }) };
      const batch = await recordBatch(testbed, service, options, (all) => runCurl(testbed, service, mode, all));
      batches.push(batch);
      return [batch];
    };
    const count = Math.min(Math.max(2, getRealServers(service).length), MAX_TRANSFERS);
    const addressCount = dependsOnClientAddress(testbed.lab, service) ? count : 0;
    const first = await withExtraClientAddresses(testbed, service, addressCount, (sources) =>
      send(count, 'directly', sources),
    );
    if (isVirtualService(service)) await reachMissedServers(testbed, service, first, send);
    return { batches, helperPorts: await readHelperPorts(testbed) };
  };
  return { name: `transfer a file from ${service.name} (${mode})`, run };
}

/** @throws ObservationError if curl ends without the result of a transfer. */
async function runCurl(testbed: Testbed, service: Service, mode: FtpMode, options: BatchOptions) {
  const { client, count, timeoutMs, sources = [] } = options;
  const listOptions = (index: number, quote: (text: string) => string) => [
    `--max-time ${timeoutMs / 1000}`,
    ...(sources.length > 0 ? [`--interface ${sources[index % sources.length]}`] : []),
    ...getFtpOptions(service, mode, quote),
    '--output /dev/null',
  ];
  const configs = Array.from({ length: count }, (_, index) =>
    [...listOptions(index, JSON.stringify), '--dump-header -', `--write-out "${TRANSFER_WRITE_OUT}"`].join('\n'),
  );
  const output = await testbed.tryRun(client, scriptCommand('ftp-batch', service.vip, ...configs));
  const transfers = parseFtpBatch(service, mode, output);
  if (transfers.length < count && transfers.at(-1)?.ok !== false)
    throw new ObservationError(
      `curl on ${client} exited with code ${output.code}: ${output.stderr.trim().slice(-200)}`,
    );
  const command = `lab exec ${testbed.lab.name} ${client} -- curl -v ${getFtpOptions(service, mode, quoteArgument).join(' ')} --max-time ${timeoutMs / 1000} --output /dev/null`;
  return transfers.map((transfer) => (transfer.ok ? transfer : { ...transfer, command }));
}

/**
 * Prints the ports on which ip_vs_ftp looks for FTP, or an empty line. In virtual time, a second line says how this node has
 * asked for the module. See images/node/lib/log-modprobe.sh.
 */
const HELPER_SCRIPT = `echo "$(cat /sys/module/ip_vs_ftp/parameters/ports)"
[ -n "$LAB_VIRTUAL_TIME" ] || exit 0
{ cat /etc/modules-load.d/*.conf /etc/modules /run/lab/modules | grep -E '^(ip.vs.ftp$|ports=)' | tr - _ | sort -u
  grep -h '^options *ip.vs.ftp' /etc/modprobe.d/*.conf | grep -o 'ports=.*'; } | xargs`;

/**
 * Returns the ports on which ip_vs_ftp looks for FTP, by the name of each director that has the module.
 * @throws GuestFailure if directors that share a kernel would not all have the same module on their own machines.
 */
async function readHelperPorts(testbed: Testbed): Promise<FtpTransfers['helperPorts']> {
  const faulty = testbed.recording.faultsAt().map(({ node }) => node);
  const names = getDirectors(testbed.lab).flatMap(({ name }) => (faulty.includes(name) ? [] : name));
  const read = async (name: string) => {
    const { stdout } = await testbed.tryRun(name, shellCommand(HELPER_SCRIPT));
    const [ports = '', request = ''] = stdout.split('\n');
    return { name, ports, request };
  };
  const loaded = (await Promise.all(names.map(read))).filter(({ ports }) => ports !== '');
  const firstRequest = loaded.find(({ request }) => request.includes('ip_vs_ftp'))?.request;
  const others = loaded.flatMap(({ name, request }) => (request === firstRequest ? [] : name));
  if (testbed.clock.isVirtual && others.length > 0)
    throw new GuestFailure(
      'needs-real-time',
      `${formatList(others)} would have the ip_vs_ftp of another node, because all share one kernel in virtual time`,
      'use `--clock auto`, which repeats the lab in real time',
    );
  return Object.fromEntries(loaded.map(({ name, ports }) => [name, ports.split(',').map(Number)]));
}
