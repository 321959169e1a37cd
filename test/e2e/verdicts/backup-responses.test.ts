import { expect, it } from 'vitest';
import { type LabFile, testLabFiles, writeLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const NAME = 'backup-responses';
const folder = setUpLabSuite(NAME, (lab) => lab === NAME);

const renderKeepalived = (priority: number) =>
  `vrrp_instance VI {\n  interface eth0\n  virtual_router_id 7\n  priority ${priority}\n  virtual_ipaddress {\n    10.7.0.100/24\n  }\n}\n`;
const renderNginx = (directive = '') =>
  `server {\n  listen 80;\n  location / {\n    ${directive}\n    proxy_pass http://10.7.0.21;\n  }\n}\n`;

it('fails a backup whose responses only curl rejects', async () => {
  const nodes = {
    client: { kind: 'client', lan: '10.7.0.48' },
    lb1: { kind: 'director', lan: '10.7.0.11', nginx: './nginx1.conf', keepalived: './lb1.conf' },
    lb2: { kind: 'director', lan: '10.7.0.12', nginx: './nginx2.conf', keepalived: './lb2.conf' },
    rs1: { kind: 'host', lan: '10.7.0.21' },
  };
  const lab = { lab: NAME, segments: { lan: '10.7.0.0/24' }, nodes, scenario: [{ fault: 'kill:lb1' }] };
  const path = writeLab(folder, lab as unknown as LabFile, {
    'lb1.conf': renderKeepalived(100),
    'lb2.conf': renderKeepalived(90),
    'nginx1.conf': renderNginx(),
    'nginx2.conf': renderNginx('add_header Content-Length 5000;'),
  });
  const [tested] = await testLabFiles([path], folder);
  expect(tested?.results.filter(({ verdict }) => verdict === 'failed')).toContainEqual(
    expect.objectContaining({ id: 'service.responds', actual: expect.stringContaining('curl: (') }),
  );
});
