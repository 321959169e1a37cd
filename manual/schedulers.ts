import { SCHEDULERS, type Scheduler } from '../src/core/model/keywords.ts';
import type { Lab } from '../src/core/model/lab.ts';
import { declareStepChecks } from '../src/verify/steps/plan.ts';
import { createTemplateLab, filterCatalogue, renderLabLinks } from './labs.ts';
import { renderPacketPath } from './PacketPath.tsx';
import { escapeHtml, getCheckPageName, type ManualPage } from './page.ts';

const DESCRIPTIONS: Readonly<Record<Scheduler, string>> = {
  rr: 'Round robin: each new connection goes to the next real server in turn.',
  wrr: 'Weighted round robin: distributes connections in proportion to the weights of the real servers.',
  lc: 'Least connections: selects the real server with the fewest open connections.',
  wlc: 'Weighted least connections: selects the real server with the fewest open connections relative to its weight. This is the ipvsadm default.',
  lblc: 'Locality-based least connections: sends all connections for a destination address to one real server until it has more than its weight allows. Intended for caches.',
  lblcr: 'Like lblc, but each destination address has a set of real servers that grows under load and shrinks later.',
  dh: 'Destination hashing: selects the real server by a hash of the destination address.',
  sh: 'Source hashing: hashes the client address (and port, if sh-port is set), so a client keeps reaching the same real server.',
  sed: 'Shortest expected delay: selects the real server with the lowest (connections + 1) / weight.',
  nq: 'Never queue: selects an idle real server if there is one, and otherwise behaves like sed.',
  fo: 'Failover: always selects the available real server with the highest weight.',
  ovf: 'Overflow: uses the real server with the highest weight until its connection count reaches its weight, then moves on to the next.',
  mh: 'Maglev hashing: looks up the client address in a hash table that changes very little when a real server is added or removed.',
  twos: 'Draws two real servers at random, by weight, and takes the less loaded. Needs a kernel that has it, such as `kernel: qemu`.',
  conhash:
    'Consistent hashing (DPVS): hashes the client address. Removing a real server only remaps the clients of that server.',
};

/** Builds a page per scheduler: how it selects a real server and how that is verified. */
export function buildSchedulerPages(): readonly ManualPage[] {
  return SCHEDULERS.map((scheduler) => {
    const labs = filterCatalogue((lab) => lab.services.some((s) => s.scheduler === scheduler));
    const baseLab = createTemplateLab({ mode: 'dr', name: scheduler });
    const lab: Lab | undefined = baseLab && {
      ...baseLab,
      services: baseLab.services.map((s) => ({
        ...s,
        scheduler,
        realServers: s.realServers.map((r, i) => ({ ...r, weight: 2 - i })),
      })),
    };
    const expectation =
      lab &&
      declareStepChecks(lab, { kind: 'contract', service: 'web' }).find((p) => p.id === `scheduler.${scheduler}`);
    // Only the checks of the catalogue have a page.
    const renderLink = (id: string) => (labs.length > 0 ? `<a href="${getCheckPageName(id)}.html">${id}</a>` : id);
    const verification = expectation
      ? `<p>Verified by ${renderLink(expectation.id)}: ${escapeHtml(expectation.expected)}.</p>`
      : '<p>The contract of a service with this scheduler records which real server receives each connection.</p>';
    return {
      name: `scheduler-${scheduler}`,
      title: scheduler,
      section: 'Schedulers' as const,
      body: [
        `<p>${DESCRIPTIONS[scheduler]}</p>`,
        verification,
        lab ? renderPacketPath({ lab }) : '',
        '<h2>Labs</h2>',
        renderLabLinks(labs),
      ].join('\n'),
    };
  });
}
