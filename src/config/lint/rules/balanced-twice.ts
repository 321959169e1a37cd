import { getNode, getService } from '../../../core/model/lookup.ts';
import { findDoubleBalancedInstances } from '../../../nodes/base/realserver.ts';
import type { DirectorConfig } from '../../keepalived/config-model.ts';
import { type LintRule, locateKey } from '../rule.ts';

/** Returns whether keepalived runs a script on state changes, which might disable balancing on a backup. */
function hasNotifyScript({ programs }: DirectorConfig): boolean {
  return programs.some(({ statement }) => /^(vrrp_)?notify/.test(statement.tokens[0] ?? ''));
}

export const balancedTwiceRule: LintRule = {
  id: 'balanced-twice',
  title: 'a backup director that is also a real server and balances packets again',
  reason:
    'In DR and TUN modes, packets reach a real server still addressed to the VIP. A backup director has the same service in its table, so it balances them a second time. A packet can bounce between master and backup until its hop limit expires (ipvs-sysctl.rst, backup_only). *Evidence:* in lab dr-localnode with a keepalived.conf that does not prevent this, `dr.localnode` shows a connection bouncing 60 times.',
  fix: 'Run the sync daemon and use a `notify` script to set /proc/sys/net/ipv4/vs/backup_only to 1 on backups and 0 on the master, as the generated configuration does. Alternatively, balance on a firewall mark that is not applied to packets from the other director.',
  find: ({ lab, configs }) =>
    [...configs].flatMap(([name, conf]) => {
      const node = getNode(lab, name);
      if (hasNotifyScript(conf) || node.setup !== undefined) return [];
      const instances = findDoubleBalancedInstances(lab, node).filter((v) => v.members.length > 1);
      const services = new Set(instances.flatMap((v) => v.services));
      return [...services]
        .map((service) => getService(lab, service))
        .filter((s) => s.entry?.kind !== 'mark' && s.realServers.some((r) => r.node === name))
        .map((s) => ({
          location: locateKey('services', s.name, 'reals', name),
          message: `${name} is both a director and a real server of ${s.name}: as a backup, it may forward packets back to the master`,
        }));
    }),
};
