// Finds what the files of a blank node mean to run, because tables and sockets do not show what has failed to start. The lines
// are those of HAProxy, nginx, keepalived and ldirectord together. Only IPv4 addresses are read.

interface ConfiguredEndpoint {
  readonly address: string;
  readonly port?: number;
}

export interface TypedHints {
  readonly vips: readonly string[];
  readonly virtualServers: readonly ConfiguredEndpoint[];
  /** Set if keepalived or ldirectord has a virtual server, in any form. */
  readonly managesTable: boolean;
  readonly servers: readonly ConfiguredEndpoint[];
  /** The ports on which HAProxy only reports on itself. */
  readonly statisticsPorts: readonly number[];
  /** The statistics ports that may be meant to have a `default_backend`. */
  readonly ambiguousPorts: readonly number[];
  /** Set if a working server may get no plain request: it is a spare, has other paths, or speaks TLS. */
  readonly mayHaveIdleServers: boolean;
}

const IDLE_SERVER_KEYWORD =
  /^\s*(server\s.*\b(backup|ssl|down|disabled)\b|balance\s+(ur[il]|hdr|first|hash)|hash\s+\$(?!\w*remote_addr)|use_backend|use-server|sorry_server|fallback|location\s+(?!\s|\/\s*\{)|proxy_pass\s+https)/m;

/** A section is meant for statistics if its name says so, or if they take every path. */
const STATISTICS_SECTION =
  /^\s*((listen|frontend)\s+\S*(stats|statistic|status|monitor|metric|prometheus)|stats\s+uri\s+\/\s*$)/im;

function listBoundPorts(section: string): readonly number[] {
  return [...section.matchAll(/^\s*bind\s+\S*:(\d+)/gm)].map(([, port]) => Number(port));
}

export function readTypedHints(lines: readonly string[]): TypedHints {
  const text = lines.join('\n').replaceAll(/[#!].*/g, '');
  const findEndpoints = (keyword: string, scope = text) =>
    [...scope.matchAll(new RegExp(String.raw`^\s*(?:${keyword})(\d+(?:\.\d+){3})(?:[: \t]+(\d+))?`, 'gm'))].map(
      ([, address = '', port]) => ({ address, ...(Number(port) > 0 && { port: Number(port) }) }),
    );
  const vipBlocks = text.match(/(?<=\bvirtual_ipaddress\s*\{)[^}]*/g) ?? [];
  const withoutBackend = text
    .split(/^(?=[ \t]*(?:listen|frontend|backend|defaults)\b)/m)
    .filter((section) => /^\s*stats\s|prometheus-exporter/m.test(section))
    .filter((section) => !/^\s*(server(-template)?|default_backend|use_backend)\s+[^\s{]/m.test(section));
  return {
    vips: findEndpoints('', vipBlocks.join('\n')).map(({ address }) => address),
    virtualServers: findEndpoints(String.raw`virtual_server\s+|virtual\s*=\s*`),
    servers: findEndpoints(String.raw`real_server\s+|real\s*=\s*|server[ \t]+(?:\S+[ \t]+)?`),
    managesTable: /^\s*virtual(_server\s|6?\s*=)/m.test(text),
    statisticsPorts: withoutBackend.flatMap(listBoundPorts),
    ambiguousPorts: withoutBackend.filter((section) => !STATISTICS_SECTION.test(section)).flatMap(listBoundPorts),
    mayHaveIdleServers: IDLE_SERVER_KEYWORD.test(text),
  };
}
