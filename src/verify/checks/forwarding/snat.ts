import type { CheckName } from '../../../core/model/checks.ts';
import type { SnatProtocol } from '../../../core/model/keywords.ts';
import { listSnatSources, type SnatRule } from '../../../core/model/snat.ts';
import type { Packet } from '../../../core/net/packet.ts';
import {
  countSnatRequests,
  createSnatReadyAction,
  createSnatTrafficAction,
  SNAT_TIMEOUT_MS,
} from '../../actions/traffic.ts';
import { toHops } from '../../analysis/hops.ts';
import { formatTally } from '../../analysis/requests.ts';
import { citeHops, isEchoRequest } from '../../analysis/traffic.ts';
import type { Recording } from '../../recording/recording.ts';
import { type Check, type Evaluation, passIf } from '../check.ts';

const REQUEST_NOUNS: Readonly<Record<SnatProtocol, string>> = { tcp: 'connections', udp: 'datagrams', icmp: 'pings' };

/** Checks that each protocol of an SNAT rule gets responses, and that the outside host sees the translated address. */
export function buildSnatChecks(rule: SnatRule): readonly Check[] {
  const { name: subject, inside, outside } = rule;
  const addresses = listSnatSources(rule);
  const to = addresses.join(' or ');
  const requestCount = countSnatRequests(rule);
  const directorLabel = rule.backups ? 'the active director' : rule.director;
  const define = (
    name: CheckName<'snat'>,
    expected: string,
    evaluate: (traffic: SnatTraffic) => Evaluation,
  ): Check => ({
    id: `snat.${name}`,
    subject,
    expected,
    evaluate: (recording) => evaluate(readSnatTraffic(recording, rule)),
  });
  const buildResponseCheck = (protocol: SnatProtocol) => {
    const expected = `${requestCount} ${REQUEST_NOUNS[protocol]} from ${inside} to ${outside} get responses`;
    return define(protocol, expected, ({ responses, startUs, endUs, getDirector }) => {
      const failures = requestCount - (responses[protocol] ?? 0);
      const actual = `${responses[protocol]} succeeded`;
      if (failures === 0) return { verdict: 'passed', actual };
      const nodes = [inside, getDirector(), outside];
      return { verdict: 'failed', actual, timing: { startUs, endUs, nodes, delayMs: failures * SNAT_TIMEOUT_MS } };
    });
  };
  const translation = `${outside} sees source ${to} and never an address in ${rule.from}, according to both the capture and its responses`;
  return [
    ...rule.protocols.map(buildResponseCheck),
    define('out', `${inside} sends outbound traffic through ${directorLabel}`, ({ outbound, source, getDirector }) => {
      const director = getDirector();
      // A tunnel may cross routers, so its packets count where they reach the director.
      const sent = outbound.filter(
        ({ frame, from, to }) => frame.src === source && (frame.outer ? to === director : from === inside),
      );
      const wrong = sent.filter((hop) => hop.to !== director);
      const descriptions = sent.map((hop) => `to ${hop.to}${hop.frame.outer ? ' through the tunnel' : ''}`);
      const actual = formatTally(descriptions, 'no packets were sent');
      return { verdict: passIf(sent.length > 0 && wrong.length === 0), actual, ...citeHops(sent, wrong) };
    }),
    define('source', translation, ({ outbound, requests }) => {
      const arrived = outbound.filter((hop) => !hop.frame.outer && hop.to === outside);
      const wrong = arrived.filter(({ frame }) => !addresses.includes(frame.src));
      const untranslated = requests
        .map((r) => r.peerEndpoint)
        .filter(
          (peer) => peer !== '' && !addresses.some((one) => peer.startsWith(`${one}:`) || peer.startsWith(`[${one}]:`)),
        );
      const sources = arrived.map(({ frame }) => frame.src);
      const isTranslated = arrived.length > 0 && wrong.length === 0 && untranslated.length === 0;
      const unused = addresses.filter((address) => !sources.includes(address));
      if (isTranslated && unused.length > 0)
        return { verdict: 'inconclusive', actual: `no request was translated to ${unused.join(' or ')}` };
      return {
        verdict: passIf(isTranslated),
        actual: `${formatTally(sources, 'no packets')} in the capture${untranslated.length > 0 ? `, ${untranslated.join(', ')} reported by ${outside}` : ''}`,
        ...citeHops(arrived, wrong),
      };
    }),
    define('return', `replies to ${to} reach ${directorLabel} and are forwarded to ${inside}`, (traffic) => {
      const replies = traffic.hops.filter(({ frame }) => frame.src === traffic.destination);
      const toDirector = replies.filter((hop) => addresses.includes(hop.frame.dst) && hop.to === traffic.getDirector());
      const toInside = replies.filter((hop) => hop.frame.dst === traffic.source && hop.to === inside);
      const descriptions = replies.map((hop) => `to ${hop.frame.dst} via ${hop.to}`);
      return {
        verdict: passIf(toDirector.length > 0 && toInside.length > 0),
        actual: `${toDirector.length} packets to ${to}, ${toInside.length} forwarded to ${inside} (${formatTally(descriptions, 'no replies')})`,
        ...citeHops(replies),
      };
    }),
  ];
}

type SnatTraffic = ReturnType<typeof readSnatTraffic>;

function readSnatTraffic(recording: Recording, rule: SnatRule) {
  const { value } = recording.result(createSnatTrafficAction(rule));
  const packets = recording.packets(value).filter((p) => 'src' in p);
  const hops = toHops(recording, packets);
  const outbound = hops.filter(({ frame }) => frame.dst === value.destination && isRequest(frame, rule));
  return { ...value, hops, outbound, getDirector: () => recording.result(createSnatReadyAction(rule)).value };
}

/** Returns whether a packet is one of the test requests, as opposed to a router's own traffic. */
function isRequest(p: Packet, rule: SnatRule): boolean {
  if (p.kind === 'icmp') return isEchoRequest(p);
  return (p.kind === 'tcp' || p.kind === 'udp') && p.dstPort === rule.ports[p.kind];
}
