import { expect, it } from 'vitest';
import { describeRoles } from '../../../src/report/terminal/cluster.ts';

it('lists only the files whose paths do not show their roles', () => {
  const roles = [
    { file: 'lb1/keepalived/keepalived.conf', role: 'keepalived on lb1' },
    { file: 'primary/errors/503.http', role: '/etc/haproxy/errors/503.http on lb1' },
    { file: 'primary/check.sh', role: '/usr/local/bin/check.sh on lb1' },
  ];
  expect(describeRoles(roles)).toBe('primary/check.sh: /usr/local/bin/check.sh on lb1.');
});

it('describes the files that are installed in one folder together', () => {
  const roles = ['a', 'b', 'c'].map((name) => ({ file: `${name}.conf`, role: `/etc/conf.d/${name}.conf on lb1` }));
  expect(describeRoles(roles)).toBe('a.conf, b.conf and c.conf: in /etc/conf.d on lb1.');
});
