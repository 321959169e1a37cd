import type { LabNode } from '../../core/model/node.ts';
import type { Bfd } from '../../core/model/ospf.ts';
import { parseDestination } from '../../core/net/cidr.ts';

export function renderBfdProfile(name: string, { multiplier, intervalMs }: Bfd): readonly string[] {
  return [
    ` profile ${name}`,
    `  detect-multiplier ${multiplier}`,
    `  receive-interval ${intervalMs}`,
    `  transmit-interval ${intervalMs}`,
    ' exit',
  ];
}

/** Renders the lab file's routes that BFD monitors. staticd installs each gateway while its session is up. */
export function renderMonitoredRoutes({ routes }: LabNode): readonly string[] {
  return routes.flatMap(({ to, gateways = [], bfd }, i) => {
    const target = parseDestination(to, 4);
    if (!bfd || !target) return [];
    const route = `${target.address.family === 4 ? 'ip' : 'ipv6'} route ${target.address.text}/${target.prefix}`;
    return [
      'bfd',
      ...renderBfdProfile(`route${i}`, bfd),
      'exit',
      ...gateways.map((gateway) => `${route} ${gateway} bfd profile route${i}`),
    ];
  });
}
