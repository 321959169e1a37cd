// Asks which requests a masquerading director forwards with the client's address.

import { formatFirstItems, formatList } from '../../../core/text/format.ts';
import { groupBy } from '../../../core/util/lists.ts';
import { traceService } from '../../analysis/traffic.ts';
import type { Suspect } from '../causes.ts';
import type { Incident } from '../incident.ts';

const MAX_LISTED_SERVERS = 4;

/** A rule may be missing on one director, or match the requests to only some servers. */
export function askMasquerading(incident: Incident): readonly Suspect[] {
  const { recording, service, directors, failure } = incident;
  if (!service?.masquerades || failure.id !== 'nat.source') return [];
  const { arrivals } = traceService(recording, service, incident.readStepPackets());
  // A server with direct routing gets requests for the VIP, which must keep their source.
  const forwarded = arrivals.filter(({ frame, from }) => directors.includes(from) && frame.dst !== service.vip);
  const untranslated = forwarded.filter(({ origin, frame }) => frame.src === origin.src);
  const hint =
    'masquerade either all requests of this service on every director, which needs net.ipv4.vs.conntrack=1, or none';
  return [...groupBy(untranslated, ({ from }) => from)].map(([node, hops]) => {
    const servers = [...new Set(hops.map(({ frame }) => frame.dst))].sort();
    const listed =
      servers.length > MAX_LISTED_SERVERS ? formatFirstItems(servers, MAX_LISTED_SERVERS) : formatList(servers);
    const text = `the requests to ${listed} are not masqueraded, so they keep the client's address`;
    return { cause: 'translation', node, text, hint };
  });
}
