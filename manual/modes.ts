import type { LabTemplate } from '../src/config/template.ts';
import { createTemplateLab, filterCatalogue, renderLabLinks } from './labs.ts';
import { renderPacketPath } from './PacketPath.tsx';
import type { ManualPage } from './page.ts';

const DESCRIPTIONS: Readonly<Record<LabTemplate['mode'], string>> = {
  nat: 'The director rewrites the destination from the VIP to the selected real server and preserves the client address. Real servers must use the director as their gateway so that it can restore the VIP in replies.',
  fnat: 'The director rewrites both addresses: the destination to the real server, and the source to one of its local addresses (LIPs). Replies are addressed to the director, so real servers do not need it as their gateway. DPVS passes the client address in a TCP option (TOA).',
  dr: 'Direct routing: the director rewrites the destination MAC address and leaves the IP packet unchanged. Real servers also have the VIP, do not answer ARP for it, and reply directly to the client. The director and real servers must share a segment.',
  tun: 'The director encapsulates the packet (IP in IP) and sends it to the real server, which has the VIP, decapsulates the packet and replies directly to the client. Real servers can be behind routers.',
  snat: 'Source NAT for outbound traffic: when internal clients connect to an external host, the director replaces their source address with one of its own. There is no VIP or real server.',
};

const ARMS = [
  ['one', 'One arm', 'Clients, real servers and the director share one segment.'],
  ['two', 'Two arms', 'The director connects the client segment to the real server segment.'],
] as const;

/** Builds a page per forwarding mode, showing the packet path in one-arm and two-arm topologies. */
export function buildModePages(): readonly ManualPage[] {
  return (Object.keys(DESCRIPTIONS) as LabTemplate['mode'][]).map((mode) => ({
    name: `mode-${mode}`,
    title: mode,
    section: 'Forwarding modes',
    body: [
      `<p>${DESCRIPTIONS[mode]}</p>`,
      ...ARMS.flatMap(([arm, title, description]) => {
        const lab = createTemplateLab({ mode, arm });
        const command = `lab init mine --mode ${mode} --arm ${arm}`;
        return lab
          ? [`<h2>${title}</h2><p>${description}</p><pre><code>${command}</code></pre>`, renderPacketPath({ lab })]
          : [];
      }),
      '<h2>Labs</h2>',
      renderLabLinks(
        filterCatalogue((lab) =>
          mode === 'snat'
            ? lab.snat.length > 0
            : lab.services.some((s) => s.mode === mode || s.realServers.some((r) => r.mode === mode)),
        ),
      ),
    ].join('\n'),
  }));
}
