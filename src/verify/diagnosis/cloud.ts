import { findFloatingAddress, listFloatingAddresses } from '../../core/model/cloud.ts';
import { findSubnetLink, findVrrpInstanceByAddress, getNode, splitServiceByMode } from '../../core/model/lookup.ts';
import { modes, requiresSharedLink } from '../../core/modes/index.ts';
import { getCurrentMasters } from '../analysis/directors.ts';
import { toHops } from '../analysis/hops.ts';
import { isAdvertForInstance } from '../analysis/vrrp-sender.ts';
import type { Suspect } from './causes.ts';
import type { Incident } from './incident.ts';

/** Finds what works on an Ethernet, but not on a cloud segment. */
export function explainCloudLimits(incident: Incident): readonly Suspect[] {
  return [explainMulticast, explainDirectRouting, explainUnmovedAddress].flatMap((explain) => explain(incident));
}

function explainMulticast({ lab, recording, instances }: Incident): readonly Suspect[] {
  return instances.flatMap((vrrp) => {
    if (!vrrp.members[1] || !lab.segments.some(({ name, cloud }) => cloud && name === vrrp.segment)) return [];
    const adverts = recording.packets({}, 'vrrp').filter((p) => isAdvertForInstance(vrrp, p));
    const lost = adverts.filter(({ dstMac }) => /^(01|33):/.test(dstMac));
    const text = `${vrrp.name} sends its adverts by multicast, which the cloud segment ${vrrp.segment} does not deliver`;
    const senders = new Set(toHops(recording, lost).map(({ from }) => from));
    return [...senders].map((node): Suspect => ({ cause: 'cloud-multicast', node, text }));
  });
}

function explainDirectRouting({ lab, service, directors }: Incident): readonly Suspect[] {
  const floating = service && findFloatingAddress(lab, service.vip);
  if (!floating) return [];
  const isCutOff = splitServiceByMode(service)
    .flatMap(({ mode, realServers }) => (requiresSharedLink(modes[mode].forwardingPath) ? realServers : []))
    .filter(({ node }) => !directors.includes(node))
    .map(({ node, address }) => findSubnetLink(getNode(lab, node), address))
    .some((link) => link && 'segment' in link && link.segment === floating.segment);
  const text = `${service.name} forwards by MAC address, but the cloud segment ${floating.segment} delivers ${service.vip} only to its owner`;
  return isCutOff ? directors.map((node) => ({ cause: 'cloud-direct-routing', node, text })) : [];
}

function explainUnmovedAddress(incident: Incident): readonly Suspect[] {
  const { lab, recording, instances, failure } = incident;
  return listFloatingAddresses(lab).flatMap(({ address, segment }): Suspect | [] => {
    const vrrp = findVrrpInstanceByAddress({ vrrp: instances }, address);
    const [master, rival] = vrrp ? getCurrentMasters(recording, vrrp) : [];
    const sent = incident.readStepPackets().filter((p) => p.segment === segment && 'dst' in p && p.dst === address);
    const isNamed = failure.id === 'vip.assigned' && (incident.target?.vip ?? failure.subject) === address;
    const owner = isNamed ? failure.value : toHops(recording, sent.slice(-1))[0]?.to;
    if (!master || rival || !owner || owner === master) return [];
    const text = `${vrrp?.name} is master, but the cloud segment ${segment} still delivers ${address} to ${owner}`;
    return { cause: 'floating-address', node: master, text };
  });
}
