import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { realClock } from '../../../src/core/util/clock.ts';
import { getImageTag, NODE_IMAGE } from '../../../src/nodes/images/images.ts';
import { runLab, writeLab } from '../../support/cli.ts';
import { docker, listLabContainerNames, setUpLabSuite } from '../../support/docker.ts';

const folder = setUpLabSuite('ssh', (name) => name === 'ssh');

/** Starts an SSH server that accepts a key for root. Its container has the local engine's socket mounted. */
const SSH_SERVER_SCRIPT = `mkdir -p /root/.ssh /etc/dropbear
echo "$1" > /root/.ssh/authorized_keys
chmod 700 /root /root/.ssh
exec dropbear -F -E -R -p 22`;

let id = '';
let address = '';
const getEnv = () => ({
  DOCKER_HOST: '',
  DOCKER_CONTEXT: 'far',
  DOCKER_CONFIG: folder,
  PATH: `${folder}/bin:${process.env['PATH']}`,
});

beforeAll(async () => {
  const key = join(folder, 'key');
  execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', key]);
  const options = `-i ${key} -o BatchMode=yes -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null`;
  mkdirSync(join(folder, 'bin'));
  writeFileSync(join(folder, 'bin', 'ssh'), `#!/bin/sh\nexec /usr/bin/ssh ${options} "$@"\n`, { mode: 0o755 });
  const machine = await docker.createContainer({
    Image: getImageTag(NODE_IMAGE),
    Cmd: ['sh', '-ec', SSH_SERVER_SCRIPT, 'sh', readFileSync(`${key}.pub`, 'utf8').trim()],
    HostConfig: { Binds: ['/var/run/docker.sock:/var/run/docker.sock'] },
  });
  id = machine.id;
  await machine.start();
  address = (await machine.inspect()).NetworkSettings.Networks['bridge']?.IPAddress ?? '';
  const meta = join(folder, 'contexts', 'meta', createHash('sha256').update('far').digest('hex'));
  mkdirSync(meta, { recursive: true });
  writeFileSync(join(meta, 'meta.json'), JSON.stringify({ Endpoints: { docker: { Host: `ssh://root@${address}` } } }));
  const isReachable = async () => ((await runLab(['ls'], { env: getEnv() })).code === 0 ? true : undefined);
  expect(await realClock.pollUntil(isReachable, { timeoutMs: 60_000, intervalMs: 200 })).toBe(true);
});
afterAll(() => docker.getContainer(id).remove({ force: true, v: true }));

describe('an engine reached over SSH through a Docker context', () => {
  it('runs a lab like a local engine', { timeout: 300_000 }, async () => {
    const path = writeLab(folder, {
      lab: 'ssh',
      segments: { lan: '10.5.0.0/24' },
      services: {},
      vrrp: {},
      scenario: [],
      nodes: { one: { kind: 'host', lan: '10.5.0.1' }, two: { kind: 'host', lan: '10.5.0.2' } },
    });
    expect(await runLab(['up', path], { env: getEnv() })).toMatchObject({ code: 0 });
    const ping = await runLab(['exec', 'ssh', 'one', '--', 'ping', '-c', '1', '10.5.0.2'], { env: getEnv() });
    expect(ping.stdout).toContain('1 received');
    expect(await runLab(['down', 'ssh'], { env: getEnv() })).toMatchObject({ code: 0 });
    expect(await listLabContainerNames('ssh')).toEqual([]);
  });

  it('reports the address and the ssh error if login is denied', async () => {
    const refused = await runLab(['ls'], { env: { ...getEnv(), DOCKER_HOST: `ssh://nobody@${address}` } });
    expect(refused).toMatchObject({
      code: 3,
      stderr: expect.stringMatching(/cannot reach the engine at ssh:\/\/nobody@.*denied/),
    });
  });
});
