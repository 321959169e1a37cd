import type { SnatProtocol } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getAddressFamily, getNode, getNodeAddresses, getNodeMacs, requireDefined } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { SnatRule } from '../../core/model/snat.ts';
import { parseAddress, parseSubnet, subnetContains } from '../../core/net/cidr.ts';
import type { IcmpPacket, Packet, TcpPacket, UdpPacket } from '../../core/net/packet.ts';
import { shellCommand } from '../../core/util/shell.ts';
import type { CheckSpec } from './check.ts';
import { selectEvidenceFrames } from './frames.ts';
import type { Observation } from './observation.ts';
import { formatTally } from './request-path.ts';
import { parseRequests, type RequestResult } from './requests.ts';
import type { Testbed } from './testbed.ts';

const REQUESTS_PER_PROTOCOL = 5;

const PING_TIMEOUT_MS = 1000;

/** The results of requests from the inside host to the outside host, with the packets captured meanwhile. */
export interface SnatTraffic {
  readonly startUs: number;
  readonly responses: Readonly<Partial<Record<SnatProtocol, readonly RequestResult[]>>>;
  readonly pingReplies: number;
  readonly packets: readonly Packet[];
  readonly inside: LabNode;
  readonly insideAddress: string;
  readonly outside: LabNode;
  readonly outsideAddress: string;
  readonly evidence: readonly string[];
}

/** Sends traffic from the inside host to the outside host in every protocol of the rule. */
export async function sendSnatTraffic(testbed: Testbed, rule: SnatRule, name: string): Promise<SnatTraffic> {
  const inside = getNode(testbed.lab, rule.inside);
  const outside = getNode(testbed.lab, rule.outside);
  const family = getAddressFamily(rule.to);
  const sourceSubnet = parseSubnet(rule.from);
  const insideAddress = requireDefined(
    getNodeAddresses(inside).find(
      (a) => sourceSubnet && subnetContains(sourceSubnet, parseAddress(a) ?? sourceSubnet.address),
    ),
    `address of ${inside.name} in ${rule.from}`,
  );
  const outsideAddress = requireDefined(
    getNodeAddresses(outside).find((a) => getAddressFamily(a) === family && isInNetwork(a, rule.destination)),
    `address of ${outside.name}`,
  );
  const startUs = await testbed.flushCapture();
  const responses: Partial<Record<SnatProtocol, readonly RequestResult[]>> = {};
  let transcript = '';
  let pings = 0;
  for (const protocol of rule.protocols) {
    const command =
      protocol === 'icmp'
        ? // Ping one at a time: with a higher count, ping waits only two round trips for the last reply.
          shellCommand(
            `for i in $(seq ${REQUESTS_PER_PROTOCOL}); do ping -c 1 -W ${PING_TIMEOUT_MS / 1000} -I $1 $2; done || true`,
            insideAddress,
            outsideAddress,
          )
        : [
            'request',
            ...(protocol === 'udp' ? ['-u'] : []),
            '-s',
            insideAddress,
            '-n',
            String(REQUESTS_PER_PROTOCOL),
            outsideAddress,
            String(rule.ports[protocol]),
          ];
    const output = await testbed.run(inside.name, command);
    transcript += output;
    if (protocol === 'icmp') pings = output.match(/\b1 received/g)?.length ?? 0;
    else responses[protocol] = parseRequests(output);
  }
  const evidence = [testbed.evidence.write(`exchange-${name}.txt`, transcript)];
  return {
    startUs,
    responses,
    pingReplies: pings,
    packets: await testbed.packetsSince(startUs + 1),
    inside,
    insideAddress,
    outside,
    outsideAddress,
    evidence,
  };
}

function isInNetwork(address: string, network: string | undefined): boolean {
  const parsed = parseAddress(address);
  const subnet = network === undefined ? undefined : parseSubnet(network);
  return subnet === undefined || (parsed !== undefined && subnetContains(subnet, parsed));
}

type SnatObservation = Pick<Observation, 'ok' | 'actual' | 'frames' | 'stall'>;

/**
 * Builds the checks for an SNAT rule: each protocol gets responses, and the outside host sees the translated address.
 */
export function buildSnatChecks(
  lab: Lab,
  rule: SnatRule,
  getTraffic: () => Promise<SnatTraffic>,
): readonly CheckSpec[] {
  const defineCheck = (
    id: string,
    expected: string,
    evaluate: (traffic: SnatTraffic, testbed: Testbed) => SnatObservation | Promise<SnatObservation>,
  ): CheckSpec => ({
    id,
    subject: rule.name,
    expected,
    timeoutMs: 0,
    intervalMs: 0,
    observe: async (testbed) => {
      const traffic = await getTraffic();
      return {
        ...(await evaluate(traffic, testbed)),
        evidence: [...traffic.evidence, ...lab.segments.map((s) => `${s.name}.pcap`)],
      };
    },
  });
  const responseChecks = rule.protocols.map((protocol) =>
    defineCheck(
      `snat.${protocol}`,
      `${REQUESTS_PER_PROTOCOL} ${REQUEST_NOUNS[protocol]} from ${rule.inside} to ${rule.outside} get responses`,
      async (traffic, testbed) => {
        const succeeded =
          protocol === 'icmp'
            ? traffic.pingReplies
            : (traffic.responses[protocol] ?? []).filter((r) => r.status === 200).length;
        const stall =
          succeeded === REQUESTS_PER_PROTOCOL
            ? undefined
            : await testbed.stalls.describeWorstSince(traffic.startUs, { minSingleStallMs: PING_TIMEOUT_MS / 2 });
        return { ok: succeeded === REQUESTS_PER_PROTOCOL, actual: `${succeeded} succeeded`, stall };
      },
    ),
  );
  const { to } = rule;
  return [
    ...responseChecks,
    defineCheck('snat.out', `${rule.inside} sends outbound traffic through ${rule.director}`, (traffic, testbed) => {
      const outbound = traffic.packets.filter(
        (p): p is RequestPacket =>
          isOutboundRequest(p, rule) &&
          p.src === traffic.insideAddress &&
          getNodeMacs(traffic.inside).includes(p.srcMac),
      );
      const directorMacs = getNodeMacs(getNode(lab, rule.director), lab);
      const inTunnel = traffic.packets.filter(
        (p) => 'outer' in p && p.outer !== undefined && p.src === traffic.insideAddress,
      );
      return {
        ok: outbound.length + inTunnel.length > 0 && outbound.every((p) => directorMacs.includes(p.dstMac)),
        frames: selectEvidenceFrames(
          [...outbound, ...inTunnel],
          outbound.filter((p) => !directorMacs.includes(p.dstMac)),
        ),
        actual: `${formatTally(outbound.map((p) => `to ${testbed.describeMac(p.dstMac)}`))}${inTunnel.length > 0 ? `, ${inTunnel.length} through the tunnel` : ''}`,
      };
    }),
    defineCheck(
      'snat.source',
      `${rule.outside} sees source ${to} and never an address in ${rule.from}, according to both the capture and its responses`,
      (traffic) => {
        const outbound = traffic.packets.filter(
          (p) =>
            isOutboundRequest(p, rule) &&
            p.dst === traffic.outsideAddress &&
            getNodeMacs(traffic.outside).includes(p.dstMac),
        ) as readonly RequestPacket[];
        const clients = Object.values(traffic.responses).flatMap((list) =>
          list.map((r) => r.peerEndpoint).filter((c) => c !== ''),
        );
        const untranslated = clients.filter((c) => !c.startsWith(`${to}:`) && !c.startsWith(`[${to}]:`));
        return {
          ok: outbound.length > 0 && outbound.every((p) => p.src === to) && untranslated.length === 0,
          frames: selectEvidenceFrames(
            outbound,
            outbound.filter((p) => p.src !== to),
          ),
          actual: `${formatTally(outbound.map((p) => p.src))} in the capture${untranslated.length > 0 ? `, ${untranslated.join(', ')} reported by ${rule.outside}` : ''}`,
        };
      },
    ),
    defineCheck(
      'snat.return',
      `replies to ${to} reach ${rule.director} and are forwarded to ${rule.inside}`,
      (traffic, testbed) => {
        const director = getNode(lab, rule.director);
        const replies = traffic.packets.filter(
          (p): p is Packet & { src: string; dst: string } =>
            'src' in p && p.src === traffic.outsideAddress && !('outer' in p && p.outer),
        );
        const toDirector = replies.filter((p) => p.dst === to && getNodeMacs(director, lab).includes(p.dstMac));
        const toInside = traffic.packets.filter(
          (p): p is Packet & { src: string; dst: string } =>
            'src' in p &&
            p.src === traffic.outsideAddress &&
            p.dst === traffic.insideAddress &&
            getNodeMacs(traffic.inside).includes(p.dstMac),
        );
        return {
          ok: toDirector.length > 0 && toInside.length > 0,
          frames: selectEvidenceFrames([...toDirector, ...toInside]),
          actual: `${toDirector.length} packets to ${to}, ${toInside.length} forwarded to ${traffic.inside.name} (${formatTally(replies.map((p) => `to ${p.dst} via ${testbed.describeMac(p.dstMac)}`))})`,
        };
      },
    ),
  ];
}

type RequestPacket = TcpPacket | UdpPacket | IcmpPacket;

const ECHO_REQUEST_TYPES = { 4: 8, 6: 128 } as const;

/** Returns whether a packet is one of the test requests, as opposed to a router's own traffic. */
function isOutboundRequest(p: Packet, rule: SnatRule): p is RequestPacket {
  if (p.kind === 'icmp') return p.type === ECHO_REQUEST_TYPES[p.family] && p.outer === undefined;
  return (p.kind === 'tcp' || p.kind === 'udp') && p.dstPort === rule.ports[p.kind] && p.outer === undefined;
}

const REQUEST_NOUNS: Readonly<Record<SnatProtocol, string>> = { tcp: 'connections', udp: 'datagrams', icmp: 'pings' };
