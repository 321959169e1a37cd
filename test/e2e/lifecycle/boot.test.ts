import { afterAll, describe, expect, it } from 'vitest';
import { getContainerName } from '../../../src/runtime/engine/labels.ts';
import { type LabFile, runLab, runLabOk, writeLab } from '../../support/cli.ts';
import { docker, setUpLabSuite } from '../../support/docker.ts';

const NAME = 'test-boot';
const folder = setUpLabSuite('boot', (name) => name === NAME);
afterAll(() => runLabOk(['down', NAME]));

/** Writes a lab of hosts with these keys. They are named n1, n2 and so on, and have the addresses from 10.7.0.1. */
function writeHosts(hosts: readonly object[], script: string, scenario: readonly object[] = []): string {
  const nodes = hosts.map((keys, i) => [`n${i + 1}`, { kind: 'host', lan: `10.7.0.${i + 1}`, ...keys }]);
  const file = { lab: NAME, segments: { lan: '10.7.0.0/24' }, nodes: Object.fromEntries(nodes), scenario };
  return writeLab(folder, file as unknown as LabFile, { 'script.sh': `${script}\n` });
}

describe("a node that does not start because of the user's input", () => {
  it.each([
    ['its files could not be installed', { files: { '/etc/passwd/x': './script.sh' } }],
    ['its sysctls could not be set', { sysctls: { 'net.ipv4.no_such_setting': 1 } }],
    ['its setup script failed', { setup: './script.sh' }],
  ])('is exit 1 if %s', async (detail, keys) => {
    const { code, stderr } = await runLab(['up', writeHosts([keys], 'exit 3')]);
    expect([code, stderr]).toEqual([1, expect.stringContaining(`nodes failed to start: n1: ${detail}`)]);
  });
});

describe("a node that does not start because of lvslab's scripts", () => {
  it.each([
    ['the entrypoint', 'host', 'sed -i "1a exit 1" /usr/local/lib/lab/private-network.sh', 'its container exited'],
    ['the init script', 'host', 'sed -i "/^step modules/a (exit 14)" /usr/local/lib/lab/init.sh', 'its init script'],
    ['the boot script', 'uml', 'sed -i "/^trap/a false" /usr/local/lib/lab/boot.sh', 'the preparation of its guest'],
  ])('is exit 3 if %s fails, even if it has a setup script', async (_script, kernel, damage, detail) => {
    // The damage takes effect at the next start.
    const file = writeHosts([{ kernel, setup: './script.sh' }], `${damage}; sync`);
    await runLabOk(['up', file, '--recreate']);
    await docker.getContainer(getContainerName(NAME, 'n1')).stop();
    const { code, stderr } = await runLab(['up', file]);
    await runLabOk(['down', NAME]);
    expect([code, stderr]).toEqual([3, expect.stringContaining(`nodes failed to start: n1: ${detail}`)]);
    expect(stderr).not.toContain("fix the node's");
  });
});

describe('a lab with more nodes than boot at once', () => {
  it('makes room for a queued node that the others wait for', async () => {
    // In virtual time, twelve boot at once on every machine, and waiting is free.
    const script = `echo "began at $(cut -d . -f 1 /proc/uptime)" > /began
until ping -c 1 -W 5 10.7.0.13 > /dev/null; do sleep 5; done`;
    const hosts = Array.from({ length: 13 }, () => ({ setup: './script.sh' }));
    const expectStart = (on: string, pattern: string) => ({
      run: { on, command: `grep -x 'began at ${pattern}' /began` },
    });
    // The last node starts after a quarter of the default timeout of 60 s.
    const scenario = [expectStart('n12', '[0-9]'), expectStart('n13', '1[5-9]')];
    await runLabOk(['test', writeHosts(hosts, script, scenario), '--clock', 'virtual']);
  });

  it('does not count the time in the queue towards the timeout', async () => {
    const hosts = Array.from({ length: 13 }, () => ({ setup: './script.sh' }));
    const scenario = [{ run: { on: 'n13', command: 'true' } }];
    await runLabOk(['test', writeHosts(hosts, 'sleep 50', scenario), '--clock', 'virtual']);
  });

  it('still reports a node that is never ready', async () => {
    const hosts = Array.from({ length: 13 }, (_, i) => (i === 12 ? { setup: './script.sh' } : {}));
    const scenario = [{ run: { on: 'n13', command: 'true' } }];
    const { code, stdout, stderr } = await runLab([
      'test',
      writeHosts(hosts, 'sleep 70', scenario),
      '--clock',
      'virtual',
      '--verbose',
    ]);
    expect([code, stdout + stderr]).toEqual([1, expect.stringContaining('n13: not ready after 60 s')]);
  });
});
