import { SCHEDULERS, type Scheduler } from '../src/core/model/keywords.ts';
import { filterCatalogue, renderLabLinks } from './labs.ts';
import { joinBlocks, linkToCheck } from './markdown.ts';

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

/** Lists each scheduler, with the check that verifies it. */
export function renderSchedulerReference(): string {
  const sections = SCHEDULERS.map((scheduler) => {
    const labs = filterCatalogue((lab) => lab.services.some((s) => s.scheduler === scheduler));
    // Only the checks of the catalogue are in the manual.
    const verification = labs.length > 0 ? `Verified by ${linkToCheck(`scheduler.${scheduler}`)}.` : '';
    return joinBlocks(`## ${scheduler}`, DESCRIPTIONS[scheduler], verification, renderLabLinks(labs));
  });
  return joinBlocks(
    '# Schedulers',
    "A service's `scheduler` selects the real server for each new connection.",
    ...sections,
  );
}
