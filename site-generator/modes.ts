import type { LabTemplate } from '../src/config/template.ts';
import { buildServiceWalkthroughs, buildSnatWalkthrough, renderWalkthrough } from '../src/report/graph/walkthrough.ts';
import { createTemplateLab, filterCatalogue, renderLabLinks } from './labs.ts';
import { joinBlocks, renderCode } from './markdown.ts';

const DESCRIPTIONS: Readonly<Record<LabTemplate['mode'], string>> = {
  nat: 'The director rewrites the destination from the VIP to the selected real server and preserves the client address. Real servers must use the director as their gateway so that it can restore the VIP in replies.',
  fnat: 'The director rewrites both addresses: the destination to the real server, and the source to one of its local addresses (LIPs). Replies are addressed to the director, so real servers do not need it as their gateway. DPVS passes the client address in a TCP option (TOA). Kernel LVS has no such mode, so lvslab [adds source NAT to it](/full-nat.md).',
  dr: 'Direct routing: the director rewrites the destination MAC address and leaves the IP packet unchanged. Real servers also have the VIP, do not answer ARP for it, and reply directly to the client. The director and real servers must share a segment.',
  tun: 'The director encapsulates the packet (IP in IP) and sends it to the real server, which has the VIP, decapsulates the packet and replies directly to the client. Real servers can be behind routers.',
  snat: 'Source NAT for outbound traffic: when internal clients connect to an external host, the director replaces their source address with one of its own. There is no VIP or real server.',
};

/** Describes each forwarding mode, with its packet path in a two-arm topology. */
export function renderModes(): string {
  const sections = (Object.keys(DESCRIPTIONS) as LabTemplate['mode'][]).map((mode) => {
    const lab = createTemplateLab({ mode, arm: 'two' });
    const walkthroughs = [
      ...lab.services.flatMap((service) => buildServiceWalkthroughs(lab, service)),
      ...lab.snat.map((rule) => buildSnatWalkthrough(lab, rule)),
    ];
    const labs = filterCatalogue(({ snat, services }) =>
      mode === 'snat' ? snat.length > 0 : services.some((s) => s.realServers.some((r) => (r.mode ?? s.mode) === mode)),
    );
    return joinBlocks(
      `## ${mode}`,
      DESCRIPTIONS[mode],
      renderCode('sh', `lab init mine --mode ${mode} --arm two --ha none\nlab explain mine`),
      renderCode('', walkthroughs.map(renderWalkthrough).join('\n')),
      renderLabLinks(labs),
    );
  });
  return joinBlocks(
    '# Forwarding modes',
    'The mode determines how a director passes packets to a real server, and how the replies return. In a one-arm topology, clients, directors and real servers share a segment. In a two-arm topology, the director connects the client segment to the real server segment.',
    ...sections,
  );
}
