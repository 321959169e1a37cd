import { ignoreObservationError } from '../../core/errors/observation-error.ts';
import { withMasqueradingFinding } from '../../core/model/findings.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getDirectors, getPrimaryClient, hasAddress } from '../../core/model/lookup.ts';
import type { VirtualService } from '../../core/model/service.ts';
import { mayMasquerade } from '../../core/modes/index.ts';
import type { Packet } from '../../core/net/packet.ts';
import { formatList } from '../../core/text/format.ts';
import type { LabExecutor } from '../../deploy/lab-executor.ts';
import { startPacketCapture } from '../../runtime/fabric/capture.ts';
import { traceService } from '../analysis/traffic.ts';
import { maxStartupMs } from '../prediction/budget.ts';
import { buildRequestCommand } from './requests.ts';

/** Without this sysctl, IPVS hides its connections from netfilter's NAT (ipvs-sysctl.rst). */
const CONNTRACK_SYSCTL = '/proc/sys/net/ipv4/vs/conntrack';

/**
 * Marks the NAT services whose connections reach the real servers from a director's address, whatever rule causes that.
 * The verdict lists this as an assumption.
 */
export async function discoverMasquerading(executor: LabExecutor, lab: Lab): Promise<Lab> {
  return withMasqueradingFinding(await markMasqueradingServices(executor, lab));
}

async function markMasqueradingServices(executor: LabExecutor, lab: Lab): Promise<Lab> {
  const candidates = lab.startsUnconfigured ? [] : lab.services.filter(mayMasquerade);
  const readSysctl = ({ name }: { readonly name: string }) =>
    executor.run(name, ['cat', CONNTRACK_SYSCTL]).catch(ignoreObservationError);
  if (!candidates[0] || !(await Promise.all(getDirectors(lab).map(readSysctl))).some(Number)) return lab;
  const { engine, running, signal, clock } = executor;
  const segments = lab.segments.map(({ name }) => name);
  const capture = await startPacketCapture(engine, running.fabric.id, segments, () => undefined, { signal });
  const observe = async (service: VirtualService) => {
    const request = buildRequestCommand(service, { count: 1, timeoutMs: 500 });
    await executor.run(getPrimaryClient(lab, service).name, request).catch(ignoreObservationError);
    await capture.catchUp(signal);
    return listTranslatedSources(lab, service, capture.packetsSince(0));
  };
  const observations = candidates.map((service) =>
    clock.pollUntil(() => observe(service), { timeoutMs: maxStartupMs(lab, service), intervalMs: 200, signal }),
  );
  const sources = await Promise.all(observations).finally(() => capture.close());
  const masquerading = candidates.filter((_, i) => sources[i]?.[0]);
  if (!masquerading[0]) return lab;
  const addresses = formatList([...new Set(sources.flatMap((list) => list ?? []))]);
  const text = `the real servers of ${formatList(masquerading.map(({ name }) => name))} see ${addresses} instead of the client's address on purpose; \`masquerade: false\` makes that a failure`;
  return {
    ...lab,
    services: lab.services.map((s) => (masquerading.includes(s) ? { ...s, masquerades: true } : s)),
    caveats: { ...lab.caveats, assumed: [...(lab.caveats?.assumed ?? []), text] },
  };
}

/** Lists the directors' addresses from which clients' connections have arrived. Undefined until any has arrived. */
export function listTranslatedSources(lab: Lab, service: VirtualService, packets: readonly Packet[]) {
  const { arrivals } = traceService({ lab, packets: () => packets }, { ...service, masquerades: true }, packets);
  const sources = arrivals.flatMap(({ origin, frame }) => (origin.dst === service.vip ? frame.src : []));
  return sources[0] ? sources.filter((address) => getDirectors(lab).some((d) => hasAddress(d, address))) : undefined;
}
