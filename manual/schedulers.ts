import type { Lab } from '../src/model/lab.ts';
import { SCHEDULERS, type Scheduler } from '../src/model/words.ts';
import { promisesOf } from '../src/scenario/run.ts';
import { catalogueOf, labLinks, madeLab } from './labs.ts';
import { checkPage, escaped, type Page } from './page.ts';
import { way } from './Way.tsx';

const WORDS: Readonly<Record<Scheduler, string>> = {
  rr: 'Round robin: each new connection goes to the next real server in turn.',
  wrr: 'Weighted round robin: in turn, but a real server with twice the weight gets twice as many connections.',
  lc: 'Least connections: to the real server with the fewest open connections.',
  wlc: 'Weighted least connections: to the one with the fewest open connections for its weight. It is the default of ipvsadm.',
  lblc: 'Locality-based least connections: all connections to one destination address go to one real server, until it has more than its weight allows; meant for caches.',
  lblcr:
    'The same with a set of real servers for each destination address, which grows when they are busy and shrinks later.',
  dh: 'Destination hashing: the destination address alone decides.',
  sh: 'Source hashing: the client’s address decides (with its port, if sh-port is set), so that a client comes back to its real server.',
  sed: 'Shortest expected delay: to the real server for which connections, with the new one, are fewest for its weight.',
  nq: 'Never queue: to an idle real server if there is one, else as with sed.',
  fo: 'Failover: always to the real server with the greatest weight that is available.',
  ovf: 'Overflow: to the one with the greatest weight until it has as many connections as its weight, then to the next.',
  mh: 'Maglev hashing: a table over the clients’ addresses decides, and hardly changes when a real server comes or goes.',
  conhash:
    'Consistent hashing of DPVS: the client’s address decides, and only clients of a real server that goes are moved.',
};

/** Builds a page per scheduler: how it selects a real server and how that is verified. */
export function schedulerPages(): readonly Page[] {
  return SCHEDULERS.map((scheduler) => {
    const labs = catalogueOf((lab) => lab.services.some((s) => s.scheduler === scheduler));
    const made = madeLab({ mode: 'dr', name: scheduler });
    const lab: Lab | undefined = made && {
      ...made,
      services: made.services.map((s) => ({
        ...s,
        scheduler,
        reals: s.reals.map((r, i) => ({ ...r, weight: 2 - i })),
      })),
    };
    const promise =
      lab && promisesOf(lab, { kind: 'contract', service: 'web' }).find((p) => p.id === `scheduler.${scheduler}`);
    const proof = promise
      ? `<p>Its contract proves it by <a href="${checkPage(promise.id)}.html">${promise.id}</a>: ${escaped(promise.expected)}.</p>`
      : '<p>The contract of every service with it counts which real server gets which connection.</p>';
    return {
      name: `scheduler-${scheduler}`,
      title: scheduler,
      part: 'Schedulers' as const,
      body: [`<p>${WORDS[scheduler]}</p>`, proof, lab ? way({ lab }) : '', '<h2>Labs</h2>', labLinks(labs)].join('\n'),
    };
  });
}
