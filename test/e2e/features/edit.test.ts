import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { describe, expect, it } from 'vitest';
import { REAL_TIME, runLab, runLabOk } from '../../support/cli.ts';

import {
  LAB,
  listNodes,
  NODES,
  RS3,
  runIn,
  setUpEditedLab,
  startLab,
  up,
  WEB,
  withForwardedPort,
} from '../../support/edited-lab.ts';

const edit = setUpEditedLab();

// The unusual edits are in test/release/lifecycle.
describe('lab up on a running lab', () => {
  it('changes a weight, a scenario and the set of real servers without breaking a connection', async () => {
    expect(await up(edit({ web: { reals: { rs1: 1, rs2: 0 } } }))).toContain('lab port-forward edit web');
    const before = await listNodes();
    await withForwardedPort(async (port) => {
      const socket = connect(port, '127.0.0.1');
      const request = async () => {
        socket.write('GET / HTTP/1.1\r\nHost: web\r\n\r\n');
        return String(await once(socket, 'data'));
      };
      expect(await request()).toContain('I am rs1');

      const heavier = { web: { reals: { rs1: 1, rs2: 7 } } };
      expect(await up(edit(heavier), '--dry-run')).toBe('service web has changed\nlb: reload keepalived\n');
      expect(await runIn('lb', 'ipvsadm -Sn')).toContain('-w 0');
      await up(edit(heavier));
      expect(await runIn('lb', 'ipvsadm -Sn')).toContain('10.45.0.22:80 -m -w 7');
      expect(await up(edit({ ...heavier, scenario: [] }))).toMatch(/^edit updated in .+: the scenario has changed/);

      await up(edit({ nodes: { rs3: RS3 }, web: { reals: { rs1: 1, rs2: 1, rs3: 1 } } }));
      expect(await listNodes()).toEqual({ ...before, rs3: expect.any(String) });
      await runLabOk(['test', LAB]);
      await up(edit());
      expect(await request()).toContain('I am rs1');
      socket.destroy();
    });
    expect(await listNodes()).toEqual(before);
    await runLabOk(['test', LAB]);
  });

  it('recreates only a node that has changed, and adds its segment', async () => {
    await up(edit());
    const { client, ...others } = await listNodes();
    const segments = { lan: '10.45.0.0/24', side: '10.46.0.0/24' };
    const output = await up(edit({ segments, nodes: { client: { ...NODES.client, side: '10.46.0.9' } } }));
    expect(output).toContain('client: recreate, because its interfaces have changed');
    expect(await listNodes()).toEqual({ ...others, client: expect.not.stringMatching(client ?? '') });
    await runLabOk(['test', LAB]);
  });
});

it('lab test --watch tests again after each save, and survives an invalid one', async () => {
  const watcher = startLab(['test', edit(), '--watch', ...REAL_TIME]);
  try {
    await watcher.waitFor(/^Passed [\s\S]*watching/m);
    edit({ web: { port: 70_000 } });
    await watcher.waitFor(/not 70000[\s\S]*watching/);
    edit(
      { nodes: { rs2: { ...NODES.rs2, setup: 'setup.sh' } } },
      { 'setup.sh': 'ip route add blackhole 10.45.0.200\n' },
    );
    await watcher.waitFor(/rs2: recreate[\s\S]*^Failed [\s\S]*watching/m);
    edit({ nodes: { rs2: { ...NODES.rs2, setup: 'setup.sh' } } }, { 'setup.sh': 'true\n' });
    await watcher.waitFor(/^Passed [\s\S]*watching/m);
  } finally {
    await watcher.stop();
  }
  expect(await listNodes()).toEqual({});
});

it("lab test --watch notices a save of a director's ipvsadm rules", async () => {
  const rules = `-A -t ${WEB.vip}:80 -s rr\n-a -t ${WEB.vip}:80 -r ${NODES.rs1.lan}:80 -g\n`;
  const lb = { kind: 'director', lan: NODES.lb.lan, ipvsadm: 'rules' };
  const file = edit({ nodes: { lb }, services: undefined }, { rules });
  const watcher = startLab(['test', file, '--watch', '--grep', 'forwards']);
  try {
    await watcher.waitFor(/^Passed [\s\S]*watching/m);
    writeFileSync(join(dirname(file), 'rules'), rules.replaceAll(':80', ':81'));
    await watcher.waitFor(/^[\d.]+:81 [\s\S]*watching/m);
  } finally {
    await watcher.stop();
  }
});

it('lab port-forward passes on a close in either direction, and reports a refusal', async () => {
  await up(edit());
  await withForwardedPort(async (port, forwarder) => {
    expect(await (await fetch(`http://127.0.0.1:${port}/big`)).text()).toHaveLength(60_000);
    const closedByServer = connect(port, '127.0.0.1');
    closedByServer.write('GET / HTTP/1.0\r\n\r\n');
    expect(await text(closedByServer)).toContain('I am rs');
    expect(await text(connect(port, '127.0.0.1').end('GET / HTTP/1.1\r\nHost: web\r\n\r\n'))).toContain('I am rs');
    const { code, stderr } = await runLab(['port-forward', LAB, `${port}:web`]);
    expect([code, stderr]).toEqual([2, expect.stringContaining('EADDRINUSE')]);

    await up(edit({ web: { vip: '10.45.0.110' } }));
    expect(await text(connect(port, '127.0.0.1').end('GET / HTTP/1.0\r\n\r\n'))).toContain('I am rs');

    await runIn('lb', 'ipvsadm -C');
    await expect(text(connect(port, '127.0.0.1'))).rejects.toThrow('ECONNRESET');
    await forwarder.waitFor(/connection to web failed: Connection refused/);
  });
});

it('tcpdump works without options on the host kernel and in a guest', async () => {
  await up(edit());
  for (const node of ['client', 'lb'])
    expect(await runIn(node, 'ping -qw 2 -i 0.2 10.45.0.21 & timeout 5 tcpdump -ni eth0 -c 1 icmp; wait')).toContain(
      'ICMP echo',
    );
});
