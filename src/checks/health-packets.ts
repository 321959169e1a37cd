import type { HealthCheck, HealthCheckPage, HealthProbe } from '../model/health.ts';
import { checkedPort } from '../model/lookup.ts';
import type { RealServer } from '../model/service.ts';
import { DNS_TYPE_CODES } from '../model/words.ts';
import { endpoint } from '../net/cidr.ts';
import type { Packet, TcpPacket } from '../net/packet.ts';

/** How to recognize a type of health check in a capture. */
export interface HealthCheckSignature {
  /** Describes the action and its targets, such as `connect to 10.0.0.2:80`. */
  readonly words: (reals: readonly RealServer[]) => string;
  /** Wireshark display filter. */
  readonly filter: string;
  /** One matcher for each request that the health check makes. */
  readonly asks: readonly ((p: Packet, real: RealServer) => boolean)[];
  /** The health check passes without a response. */
  readonly silent?: true;
  /** Describes the request in a packet. Omitted if the content is irrelevant. */
  readonly said?: (p: Packet) => string;
}

/** Returns whether a packet is one of the health check's requests to a real server. */
export function asksAny({ asks }: HealthCheckSignature, p: Packet, real: RealServer): boolean {
  return asks.some((ask) => ask(p, real));
}

/** Returns undefined for scripts and custom checks, whose traffic is unknown. */
export function sentBy(health: HealthCheck): HealthCheckSignature | undefined {
  const { probe } = health;
  const port = (real: RealServer) => checkedPort(health, real);
  const at = (what: string) => (reals: readonly RealServer[]) =>
    `${what} ${reals.map((r) => endpoint(r.address, port(r))).join(' and ')}`;
  const opens = (p: Packet, real: RealServer) => p.kind === 'tcp' && p.syn && !p.ack && p.dstPort === port(real);
  const datagram = (p: Packet, real: RealServer) => p.kind === 'udp' && p.dstPort === port(real);
  switch (probe.kind) {
    case 'misc':
    case 'custom':
      return undefined;
    case 'tcp':
    case 'ssl':
      return { words: at('connect to'), filter: 'tcp.flags.syn == 1', asks: [opens] };
    case 'http':
      return {
        words: at(`request ${probe.pages.map(requestWords).join(' and ')} from`),
        filter: 'http.request',
        asks: probe.pages.map(
          (page) => (p, real) =>
            p.kind === 'tcp' && p.dstPort === port(real) && requestIn(p) !== undefined && isRequest(page, p),
        ),
        said: (p) => (p.kind === 'tcp' ? shownRequest(p) : ''),
      };
    case 'dns':
      return {
        words: at(`query ${probe.name} ${probe.type} at`),
        filter: 'dns.flags.response == 0',
        asks: [(p, real) => datagram(p, real) && questionIn(p) === questionWords(probe)],
        said: (p) => questionIn(p) ?? 'no query',
      };
    case 'udp':
      return { words: at('send a datagram to'), filter: 'udp', asks: [datagram], silent: true };
    case 'ping':
      return {
        words: (reals) => `ping ${reals.map((r) => r.address).join(' and ')}`,
        filter: 'icmp.type == 8 || icmpv6.type == 128',
        asks: [(p) => p.kind === 'icmp' && p.type === (p.family === 4 ? 8 : 128)],
      };
  }
}

function requestWords({ path, host }: HealthCheckPage): string {
  return host === undefined ? path : `${path} (Host: ${host})`;
}

/** Returns the path and Host header if the payload starts with an HTTP request. */
function requestIn({ payload }: TcpPacket): { path: string; host: string } | undefined {
  const text = payload.toString('latin1');
  const [, path] = /^[A-Z]+ (\S+) HTTP\/1\.[01]\r\n/.exec(text) ?? [];
  const [, host = ''] = /\r\nHost: *([^\r\n]*)/i.exec(text) ?? [];
  return path === undefined ? undefined : { path, host };
}

function shownRequest(p: TcpPacket): string {
  const request = requestIn(p);
  return request ? `${request.path} (${request.host ? `Host: ${request.host}` : 'no Host header'})` : '';
}

/** Returns whether a packet requests the page. The Host header may include a port (RFC 9110 §7.2). */
function isRequest(page: HealthCheckPage, p: TcpPacket): boolean {
  const { path, host = '' } = requestIn(p) ?? {};
  const named = page.host === undefined || plainHost(host) === plainHost(page.host);
  return path === page.path && named;
}

function plainHost(host: string): string {
  return host.replace(/:\d+$/, '').toLowerCase();
}

function questionWords({ name, type }: HealthProbe & { kind: 'dns' }): string {
  return `${name.toLowerCase().replace(/(?<=.)\.$/, '')} ${type}`;
}

/** See RFC 1035 §4.1.1. */
const DNS_HEADER = 12;

/** Returns the name and type of a DNS query (RFC 1035 §4.1.2), or undefined for any other packet. */
export function questionIn(p: Packet): string | undefined {
  if (p.kind !== 'udp' || p.payload.length < DNS_HEADER || ((p.payload[2] ?? 0) & 0x80) !== 0) return undefined;
  const labels: string[] = [];
  let at = DNS_HEADER;
  for (let size = p.payload[at]; size !== undefined && size > 0 && size < 64; size = p.payload[at]) {
    labels.push(p.payload.toString('latin1', at + 1, at + 1 + size));
    at += 1 + size;
  }
  if (p.payload[at] !== 0 || at + 3 > p.payload.length) return undefined;
  const code = p.payload.readUInt16BE(at + 1);
  const type = Object.entries(DNS_TYPE_CODES).find(([, c]) => c === code)?.[0] ?? `type ${code}`;
  return `${labels.join('.').toLowerCase() || '.'} ${type}`;
}
