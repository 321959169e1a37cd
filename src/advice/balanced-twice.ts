import type { Director } from '../import/conf.ts';
import { nodeOf, serviceOf } from '../model/lookup.ts';
import { instancesBalancedTwice } from '../nodes/realserver.ts';
import { keyAt, type Rule } from './rule.ts';

/** Returns whether keepalived runs a script on state changes, which might disable balancing on a backup. */
function notifies({ programs }: Director): boolean {
  return programs.some(({ at }) => /^(vrrp_)?notify/.test(at.words[0] ?? ''));
}

export const balancedTwice: Rule = {
  id: 'balanced-twice',
  title: 'a backup that is a real server and balances what it gets',
  why: 'In DR and TUN a packet arrives at a real server with the VIP in it. A director has the same service in its table, and balances the packet once more while it is backup: it may go back to the master, and again, until its hop limit ends it (ipvs-sysctl.rst, backup_only). *Evidence:* lab dr-localnode with a keepalived.conf that does nothing about it: `dr.localnode` shows a connection that goes to and fro 60 times.',
  instead:
    'Run the sync daemon, and let a `notify` script set /proc/sys/net/ipv4/vs/backup_only to 1 on a backup and to 0 on the master, as directors without a keepalived.conf of their own do; or balance by a firewall mark that packets from the other director do not get.',
  find: ({ lab, confs }) =>
    [...confs].flatMap(([name, conf]) => {
      const node = nodeOf(lab, name);
      if (notifies(conf) || node.setup !== undefined) return [];
      const moved = instancesBalancedTwice(lab, node).filter((v) => v.members.length > 1);
      const services = new Set(moved.flatMap((v) => v.services));
      return [...services]
        .map((service) => serviceOf(lab, service))
        .filter((s) => s.entry?.kind !== 'mark' && s.reals.some((r) => r.node === name))
        .map((s) => ({
          at: keyAt('services', s.name, 'reals', name),
          message: `${name} is a real server of ${s.name} and balances it, too: while it is backup, what the master sends it may go back`,
        }));
    }),
};
