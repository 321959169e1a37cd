import type { SnatProtocol } from '../../../core/model/keywords.ts';
import type { Lab } from '../../../core/model/lab.ts';
import { describeMacOwner, getNode, getNodeMacs } from '../../../core/model/lookup.ts';
import type { SnatRule } from '../../../core/model/snat.ts';
import type { Packet } from '../../../core/net/packet.ts';
import {
  createSnatReadyAction,
  createSnatTrafficAction,
  SNAT_REQUEST_COUNT,
  SNAT_TIMEOUT_MS,
} from '../../actions/traffic.ts';
import { formatTally } from '../../analysis/requests.ts';
import { citeFrames, isEchoRequest } from '../../analysis/traffic.ts';
import type { Recording } from '../../recording/recording.ts';
import type { Check } from '../check.ts';
import { passIf } from '../check.ts';

const REQUEST_NOUNS: Readonly<Record<SnatProtocol, string>> = { tcp: 'connections', udp: 'datagrams', icmp: 'pings' };

/** Checks that each protocol of an SNAT rule gets responses, and that the outside host sees the translated address. */
export function buildSnatChecks(lab: Lab, rule: SnatRule): readonly Check[] {
  const { name: subject, inside, outside, to } = rule;
  const directorLabel = rule.backups ? 'the active director' : rule.director;
  const hasMac = (node: string, mac: string) => getNodeMacs(getNode(lab, node), lab).includes(mac);
  const getDirector = (recording: Recording) => recording.result(createSnatReadyAction(rule)).value;
  const readTraffic = (recording: Recording) => {
    const { value } = recording.result(createSnatTrafficAction(rule));
    const packets = recording.packets(value).filter((p) => 'src' in p);
    return { ...value, packets, outbound: packets.filter((p) => p.dst === value.destination && isRequest(p, rule)) };
  };
  const buildResponseCheck = (protocol: SnatProtocol): Check => ({
    id: `snat.${protocol}`,
    subject,
    expected: `${SNAT_REQUEST_COUNT} ${REQUEST_NOUNS[protocol]} from ${inside} to ${outside} get responses`,
    evaluate: (recording) => {
      const { responses, startUs, endUs } = readTraffic(recording);
      const failures = SNAT_REQUEST_COUNT - (responses[protocol] ?? 0);
      const actual = `${responses[protocol]} succeeded`;
      if (failures === 0) return { verdict: 'passed', actual };
      const nodes = [inside, getDirector(recording), outside];
      return { verdict: 'failed', actual, timing: { startUs, endUs, nodes, delayMs: failures * SNAT_TIMEOUT_MS } };
    },
  });
  return [
    ...rule.protocols.map(buildResponseCheck),
    {
      id: 'snat.out',
      subject,
      expected: `${inside} sends outbound traffic through ${directorLabel}`,
      evaluate: (recording) => {
        const { outbound, source } = readTraffic(recording);
        const director = getDirector(recording);
        // A tunnel may cross routers, so its packets count where they reach the director.
        const sent = outbound.filter(
          (p) => p.src === source && (p.outer ? hasMac(director, p.dstMac) : hasMac(inside, p.srcMac)),
        );
        const wrong = sent.filter((p) => !hasMac(director, p.dstMac));
        const hops = sent.map((p) => `to ${describeMacOwner(lab, p.dstMac)}${p.outer ? ' through the tunnel' : ''}`);
        const actual = formatTally(hops, 'no packets were sent');
        return { verdict: passIf(sent.length > 0 && wrong.length === 0), actual, ...citeFrames(sent, wrong) };
      },
    },
    {
      id: 'snat.source',
      subject,
      expected: `${outside} sees source ${to} and never an address in ${rule.from}, according to both the capture and its responses`,
      evaluate: (recording) => {
        const { outbound, requests } = readTraffic(recording);
        const arrived = outbound.filter((p) => !p.outer && hasMac(outside, p.dstMac));
        const wrong = arrived.filter((p) => p.src !== to);
        const untranslated = requests
          .map((r) => r.peerEndpoint)
          .filter((peer) => peer !== '' && !peer.startsWith(`${to}:`) && !peer.startsWith(`[${to}]:`));
        const sources = arrived.map((p) => p.src);
        return {
          verdict: passIf(arrived.length > 0 && wrong.length === 0 && untranslated.length === 0),
          actual: `${formatTally(sources, 'no packets')} in the capture${untranslated.length > 0 ? `, ${untranslated.join(', ')} reported by ${outside}` : ''}`,
          ...citeFrames(arrived, wrong),
        };
      },
    },
    {
      id: 'snat.return',
      subject,
      expected: `replies to ${to} reach ${directorLabel} and are forwarded to ${inside}`,
      evaluate: (recording) => {
        const { packets, source, destination } = readTraffic(recording);
        const replies = packets.filter((p) => p.src === destination);
        const toDirector = replies.filter((p) => p.dst === to && hasMac(getDirector(recording), p.dstMac));
        const toInside = replies.filter((p) => p.dst === source && hasMac(inside, p.dstMac));
        const hops = replies.map((p) => `to ${p.dst} via ${describeMacOwner(lab, p.dstMac)}`);
        return {
          verdict: passIf(toDirector.length > 0 && toInside.length > 0),
          actual: `${toDirector.length} packets to ${to}, ${toInside.length} forwarded to ${inside} (${formatTally(hops, 'no replies')})`,
          ...citeFrames(replies),
        };
      },
    },
  ];
}

/** Returns whether a packet is one of the test requests, as opposed to a router's own traffic. */
function isRequest(p: Packet, rule: SnatRule): boolean {
  if (p.kind === 'icmp') return isEchoRequest(p);
  return (p.kind === 'tcp' || p.kind === 'udp') && p.dstPort === rule.ports[p.kind];
}
