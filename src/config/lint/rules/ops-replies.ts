import { describeMatchingModes, modes } from '../../../core/modes/index.ts';
import { getServiceApp } from '../../../nodes/apps/index.ts';
import { type LintRule, locateKey } from '../rule.ts';

export const opsRepliesRule: LintRule = {
  id: 'ops-replies',
  title: 'one-packet scheduling in a mode that translates replies',
  reason:
    'With one-packet scheduling (`ops`, `ipvsadm -o`), the director keeps no connection entry. It needs that entry to give a reply the VIP as its source address, so the client never accepts a reply.',
  fix: `Remove \`ops\`, or use ${describeMatchingModes((m) => m.forwardingPath.replySender === 'real-server', 'or')}. If the service sends no replies, set \`app: syslog\`.`,
  find: ({ lab }) =>
    lab.services
      .filter((service) => service.ops && !getServiceApp(service).oneWay)
      .flatMap(({ name, mode, realServers }) => {
        const translating = realServers
          .map((realServer) => realServer.mode ?? mode)
          .find((used) => modes[used].forwardingPath.replySender === 'director');
        if (!translating) return [];
        return {
          location: locateKey('services', name, 'ops'),
          message: `clients of ${name} get no replies: one-packet scheduling keeps no connection entry, which ${translating} needs to translate them`,
        };
      }),
};
