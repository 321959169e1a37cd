/** A boot would repair what is wrong only in the memory of a program, so a node with such state gets no copy. */
import { expect, it } from 'vitest';
import { renderVrrpPair } from '../../support/both-clocks.ts';
import { runLab } from '../../support/cli.ts';
import { setUpTutorial } from '../../support/tutorial.ts';

const LAB = 'copied-state';
const VIP = '10.63.0.100';
const { type } = setUpTutorial(
  LAB,
  { lan: '10.63.0.0/24' },
  {
    client: { kind: 'client', lan: '10.63.0.9' },
    lb1: { kind: 'director', lan: '10.63.0.11', manual: true, packages: ['haproxy'] },
    rs1: { kind: 'realserver', lan: '10.63.0.21', serve: ['80/tcp'] },
  },
);

const CONFIG = '/etc/haproxy/haproxy.cfg';
const ALLOW_LIST = '/srv/allowed';
const DROP_IN = '/etc/systemd/system/haproxy.service.d/own.conf';
const LISTENER = `listen web
  bind :80
  http-request deny unless { src -f ${ALLOW_LIST} }
  server rs1 app:80 check`;
const RESTART = 'systemctl reset-failed; systemctl restart haproxy';

const askHaproxy = (command: string) => `echo '${command}' | socat - /run/haproxy/admin.sock`;
const testCopy = () => runLab(['test', LAB, '--clock', 'virtual', '--grep', 'rebooted']);

it('copies a node on which only an unused file is new', async () => {
  const keepalivedConf = renderVrrpPair(VIP, 'haproxy').replace('/usr/bin/pgrep', '/opt/find-process');
  await type(
    'lb1',
    `echo 10.63.0.21 app >> /etc/hosts; echo 10.63.0.0/24 > ${ALLOW_LIST}; echo '${LISTENER}' >> ${CONFIG}
    cp /usr/bin/pgrep /opt/find-process; echo '${keepalivedConf}' > /etc/keepalived/keepalived.conf
    systemctl enable --now haproxy keepalived`,
  );
  await type('client', `timeout 30 sh -c 'until curl -sfm 1 ${VIP}; do sleep 1; done'`);
  await type('lb1', `cp ${CONFIG} /etc/haproxy/backup.cfg`);
  expect(await testCopy()).toMatchObject({ code: 0, stdout: expect.stringContaining('testing a copy') });
});

it.each([
  ['has not loaded /opt/find-process', 'chmod +x /opt/find-process', 'systemctl reload keepalived'],
  [`has not loaded ${ALLOW_LIST}`, `echo 10.64.0.0/24 >> ${ALLOW_LIST}`, RESTART],
  ['has not loaded /etc/hosts', 'echo 10.63.0.21 app >> /etc/hosts', RESTART],
  [
    `has not loaded ${CONFIG}`,
    `echo unknown >> ${CONFIG}; ! systemctl reload haproxy`,
    `sed -i /^unknown/d ${CONFIG}; ${RESTART}`,
  ],
  [`has not loaded ${DROP_IN}`, `echo [Service] | install -D /dev/stdin ${DROP_IN}; systemctl daemon-reload`, RESTART],
  ['lacks HAProxy with web/rs1 unchecked', askHaproxy('disable health web/rs1'), RESTART],
  ['lacks HAProxy with web/rs1 at weight 5', askHaproxy('set weight web/rs1 5'), RESTART],
  [`lacks HAProxy with the same entries of ${ALLOW_LIST}`, askHaproxy(`add acl ${ALLOW_LIST} 10.65.0.1`), RESTART],
])('refuses a copy because it %s', async (reason, change, undo) => {
  await type('lb1', change);
  const { code, stderr } = await testCopy();
  await type('lb1', undo);
  expect([code, stderr]).toEqual([3, expect.stringContaining(reason)]);
});
