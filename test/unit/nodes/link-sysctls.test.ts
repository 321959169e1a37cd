import { expect, it } from 'vitest';
import { buildNodeFiles } from '../../../src/cluster/provision/files.ts';
import { getNode } from '../../../src/core/model/lookup.ts';
import { kernels } from '../../../src/nodes/kernels/index.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';

it('repeats the default IPv4 sysctls for each link without a value of its own', () => {
  const lab = labFromYaml(`lab: x
segments: { a: 10.0.0.0/24, b: 10.0.1.0/24 }
nodes:
  c: { kind: client, a: 10.0.0.9 }
  gw:
    kind: switch
    a: 10.0.0.1
    b: 10.0.1.1
    sysctls: { net.ipv4.conf.default.rp_filter: 2, net.ipv4.conf.eth1.send_redirects: 1 }
`);
  expect(buildNodeFiles(lab, getNode(lab, 'gw'), kernels.host)['/lab/sysctl-links.conf']).toBe(
    `net/ipv4/conf/eth0/send_redirects = 0
net/ipv4/conf/eth0/rp_filter = 2
net/ipv4/conf/eth1/rp_filter = 2
net.ipv4.conf.eth1.send_redirects = 1
`,
  );
});
