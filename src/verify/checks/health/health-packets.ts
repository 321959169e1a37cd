import type { HealthCheck, HealthCheckPage, HealthProbe } from '../../../core/model/health.ts';
import { DNS_TYPE_CODES } from '../../../core/model/keywords.ts';
import { getHealthCheckPort } from '../../../core/model/lookup.ts';
import type { RealServer } from '../../../core/model/service.ts';
import { formatEndpoint } from '../../../core/net/cidr.ts';
import type { Packet, TcpPacket } from '../../../core/net/packet.ts';
import { formatList } from '../../../core/text/list.ts';
import { isEchoRequest } from '../../analysis/traffic.ts';

/** How to recognize a type of health check in a capture. */
export interface HealthCheckSignature {
  /** Describes the action and its targets, such as `connect to 10.0.0.2:80`. */
  readonly describe: (realServers: readonly RealServer[]) => string;
  /** One matcher for each request that the health check makes. */
  readonly matchers: readonly ((p: Packet, realServer: RealServer) => boolean)[];
  /** The health check passes without a response. */
  readonly responseOptional?: true;
  /** Describes the request in a packet. Omitted if the content is irrelevant. */
  readonly describePacket?: (p: Packet) => string;
}

/** Returns whether a packet is one of the health check's requests to a real server. */
export function matchesHealthCheck({ matchers }: HealthCheckSignature, p: Packet, realServer: RealServer): boolean {
  return matchers.some((matches) => matches(p, realServer));
}

/** Returns undefined for scripts and custom checks, whose traffic is unknown. */
export function getHealthCheckSignature(health: HealthCheck): HealthCheckSignature | undefined {
  const { probe } = health;
  const port = (realServer: RealServer) => getHealthCheckPort(health, realServer);
  const describeAction = (action: string) => (realServers: readonly RealServer[]) =>
    `${action} ${formatList(realServers.map((r) => formatEndpoint(r.address, port(r))))}`;
  const isSyn = (p: Packet, realServer: RealServer) =>
    p.kind === 'tcp' && p.syn && !p.ack && p.dstPort === port(realServer);
  const isDatagram = (p: Packet, realServer: RealServer) => p.kind === 'udp' && p.dstPort === port(realServer);
  switch (probe.kind) {
    case 'misc':
    case 'custom':
      return undefined;
    case 'tcp':
    case 'ssl':
      return { describe: describeAction('connect to'), matchers: [isSyn] };
    case 'http':
      return {
        describe: describeAction(`request ${probe.pages.map(describePage).join(' and ')} from`),
        matchers: probe.pages.map(
          (page) => (p, realServer) => p.kind === 'tcp' && p.dstPort === port(realServer) && requestsPage(page, p),
        ),
        describePacket: (p) => (p.kind === 'tcp' ? describeHttpRequest(p) : ''),
      };
    case 'dns':
      return {
        describe: describeAction(`query ${probe.name} ${probe.type} at`),
        matchers: [(p, realServer) => isDatagram(p, realServer) && parseDnsQuestion(p) === formatDnsQuestion(probe)],
        describePacket: (p) => parseDnsQuestion(p) ?? 'no query',
      };
    case 'udp':
      return {
        describe: describeAction('send a datagram to'),
        matchers: [isDatagram],
        responseOptional: true,
      };
    case 'ping':
      return {
        describe: (realServers) => `ping ${formatList(realServers.map((r) => r.address))}`,
        matchers: [isEchoRequest],
      };
  }
}

function describePage({ path, host }: HealthCheckPage): string {
  return host === undefined ? path : `${path} (Host: ${host})`;
}

/** Returns the path and Host header if the payload starts with an HTTP request. */
function parseHttpRequest({ payload }: TcpPacket): { path: string; host: string } | undefined {
  const text = payload.toString('latin1');
  const [, path] = /^[A-Z]+ (\S+) HTTP\/1\.[01]\r\n/.exec(text) ?? [];
  const [, host = ''] = /\r\nHost: *([^\r\n]*)/i.exec(text) ?? [];
  return path === undefined ? undefined : { path, host };
}

function describeHttpRequest(p: TcpPacket): string {
  const request = parseHttpRequest(p);
  return request ? `${request.path} (${request.host ? `Host: ${request.host}` : 'no Host header'})` : '';
}

/** Returns whether a packet requests the page. The Host header may include a port (RFC 9110 §7.2). */
function requestsPage(page: HealthCheckPage, p: TcpPacket): boolean {
  const { path, host = '' } = parseHttpRequest(p) ?? {};
  const hostMatches = page.host === undefined || normalizeHost(host) === normalizeHost(page.host);
  return path === page.path && hostMatches;
}

function normalizeHost(host: string): string {
  return host.replace(/:\d+$/, '').toLowerCase();
}

function formatDnsQuestion({ name, type }: HealthProbe & { kind: 'dns' }): string {
  return `${name.toLowerCase().replace(/(?<=.)\.$/, '')} ${type}`;
}

/** See RFC 1035 §4.1.1. */
const DNS_HEADER_BYTES = 12;

/** Returns the name and type of a DNS query (RFC 1035 §4.1.2), or undefined for any other packet. */
export function parseDnsQuestion(p: Packet): string | undefined {
  if (p.kind !== 'udp' || p.payload.length < DNS_HEADER_BYTES || ((p.payload[2] ?? 0) & 0x80) !== 0) return undefined;
  const labels: string[] = [];
  let offset = DNS_HEADER_BYTES;
  for (let size = p.payload[offset]; size !== undefined && size > 0 && size < 64; size = p.payload[offset]) {
    labels.push(p.payload.toString('latin1', offset + 1, offset + 1 + size));
    offset += 1 + size;
  }
  if (p.payload[offset] !== 0 || offset + 3 > p.payload.length) return undefined;
  const code = p.payload.readUInt16BE(offset + 1);
  const type = Object.entries(DNS_TYPE_CODES).find(([, c]) => c === code)?.[0] ?? `type ${code}`;
  return `${labels.join('.').toLowerCase() || '.'} ${type}`;
}
