import type { Template } from '../src/lab/template.ts';
import { catalogueOf, labLinks, madeLab } from './labs.ts';
import type { Page } from './page.ts';
import { way } from './Way.tsx';

const WORDS: Readonly<Record<Template['mode'], string>> = {
  nat: 'The director replaces the VIP by the address of the real server it has chosen; the client’s address stays. Real servers must send their replies through the director, which puts the VIP back: it is their gateway.',
  fnat: 'The director replaces both addresses: the VIP by the real server’s, and the client’s by one of its own local addresses (LIP). Replies come back to it by themselves, so real servers need no route to it. DPVS tells them the client’s address in a TCP option (TOA).',
  dr: 'Direct routing: the packet stays as the client sent it, and only the frame gets the MAC address of the real server. Real servers hold the VIP, too, without answering ARP for it, and reply straight to the client. Director and real servers must share a segment.',
  tun: 'The director wraps the packet in another one to the real server (IP in IP), which unwraps it, holds the VIP and replies straight to the client. Real servers can be behind routers.',
  snat: 'The way out: clients inside ask a host outside, and the director puts an address of its own in place of theirs. There is no VIP and no real server.',
};

const ARMS = [
  ['one', 'One arm', 'Clients and real servers are on one segment with the director.'],
  ['two', 'Two arms', 'The director stands between the clients’ segment and the real servers’.'],
] as const;

/** Builds a page per forwarding mode, showing the packet path in one-arm and two-arm topologies. */
export function modePages(): readonly Page[] {
  return (Object.keys(WORDS) as Template['mode'][]).map((mode) => ({
    name: `mode-${mode}`,
    title: mode,
    part: 'Forwarding modes',
    body: [
      `<p>${WORDS[mode]}</p>`,
      ...ARMS.flatMap(([arm, title, words]) => {
        const lab = madeLab({ mode, arm });
        const command = `lab init mine --mode ${mode} --arm ${arm}`;
        return lab ? [`<h2>${title}</h2><p>${words}</p><pre><code>${command}</code></pre>`, way({ lab })] : [];
      }),
      '<h2>Labs</h2>',
      labLinks(
        catalogueOf((lab) =>
          mode === 'snat'
            ? lab.snat.length > 0
            : lab.services.some((s) => s.mode === mode || s.reals.some((r) => r.mode === mode)),
        ),
      ),
    ].join('\n'),
  }));
}
