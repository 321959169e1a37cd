/** Types a proxy into a blank node, corrects it and saves it. */

import { expect, it } from 'vitest';
import { runLabOk } from '../../support/cli.ts';
import { docker } from '../../support/docker.ts';
import { setUpTutorial } from '../../support/tutorial.ts';

const LAB = 'typed-haproxy';
const { up, type, saveAndRestart, expectVerdict } = setUpTutorial(
  LAB,
  { lan: '10.47.0.0/24' },
  {
    client: { kind: 'client', lan: '10.47.0.9' },
    lb: { kind: 'director', lan: '10.47.0.11', builds: { haproxy: '2.6' }, manual: true },
    rs1: { kind: 'realserver', lan: '10.47.0.21', serve: ['80/tcp'] },
    rs2: { kind: 'realserver', lan: '10.47.0.22', serve: ['80/tcp'] },
  },
);
const edit = (expression: string) =>
  type('lb', `sed -i '${expression}' /etc/haproxy/haproxy.cfg; service haproxy restart`);

it('has nothing to lose or to test at first', async () => {
  await runLabOk(['down', LAB]);
  expect(await up()).toMatchObject({ code: 0 });
  await expectVerdict(2);
});

it('keeps the chosen version when its package is installed', async () => {
  expect(await type('lb', 'apt-get install -y haproxy >&2; haproxy -v')).toContain('version 2.6.');
});

it("serves /var/www/html on a real server of the lab, and the lab's page elsewhere", async () => {
  const output = await type(
    'rs1',
    'echo hello > /var/www/html/index.html; curl -s localhost localhost/other; rm /var/www/html/index.html',
  );
  expect(output).toMatch(/^hello\n.*I am rs1/s);
});

it('fails if a health check has removed a mistyped server', async () => {
  await type(
    'lb',
    `echo 'listen web
    bind :80
    server rs1 10.47.0.21:80 check
    server rs2 10.47.0.22:81 check
listen statistics
    bind :8404
    stats uri /stats' >> /etc/haproxy/haproxy.cfg; systemctl enable --now haproxy`,
  );
  await expectVerdict(1, /FAILED cluster\.servers/, /rs2 refuses connections to 10.47.0.22:81/);
});

it('keeps its files if all containers stop, as when the engine restarts', async () => {
  for (const { Id } of await docker.listContainers({ filters: { label: [`lvslab.lab=${LAB}`] } }))
    await docker.getContainer(Id).stop({ t: 0 });
  expect(await up()).toMatchObject({ code: 0 });
  await type('lb', 'grep statistics /etc/haproxy/haproxy.cfg; systemctl is-active haproxy');
});

it('passes once that is corrected and saved', async () => {
  await edit('s/:81/:80/');
  await saveAndRestart();
  await expectVerdict(0, /passed service\.available/, /nginx on rs2 is stopped/);
});
