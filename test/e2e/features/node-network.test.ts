import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type LabFile, runLab, runLabOk, writeLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const LAB = 'node-network';
const folder = setUpLabSuite(LAB, (lab) => lab === LAB);
const routes = { default: '10.49.0.9', '2001:db8:1::/64': '2001:db8:49::9' };

function buildStackedNode(host: number) {
  return {
    kind: 'switch',
    kernel: 'uml',
    a: 'none',
    b: 'none',
    devices: {
      bond0: { bond: 4, over: ['a', 'b'] },
      'bond0.7': { vlan: 7, over: 'bond0', address: [`10.49.7.${host}`, `2001:db8:7::${host}`] },
    },
  };
}

beforeAll(async () => {
  const lab = {
    lab: LAB,
    segments: {
      lan: ['10.49.0.0/24', '2001:db8:49::/64'],
      a: 'none',
      b: 'none',
      vlan: ['10.49.7.0/24', '2001:db8:7::/64'],
    },
    nodes: {
      client: { kind: 'client', lan: ['10.49.0.9', '2001:db8:49::9'] },
      plain: { kind: 'switch', kernel: 'host', lan: ['10.49.0.1', '2001:db8:49::1'], routes },
      guest: { kind: 'switch', kernel: 'uml', lan: ['10.49.0.2', '2001:db8:49::2'], routes },
      stacked: buildStackedNode(1),
      peer: buildStackedNode(2),
    },
  };
  await runLabOk(['up', writeLab(folder, lab as unknown as LabFile)]);
});
afterAll(() => runLab(['down', LAB]));

const runIn = async (node: string, command: string) =>
  (await runLabOk(['exec', LAB, node, '--', 'sh', '-ec', command])).stdout;

describe.each([
  ['plain', 'eth0', '10.49.0.9', '2001:db8:49::9'],
  ['guest', 'eth0', '10.49.0.9', '2001:db8:49::9'],
  ['stacked', 'bond0.7', '10.49.7.2', '2001:db8:7::2'],
])('the node %s', (node, link, ...neighbours) => {
  it('applies the default sysctls to its links', async () => {
    expect(await runIn(node, `cat /proc/sys/net/ipv4/conf/${link}/send_redirects`)).toBe('0\n');
  });

  it('keeps only its static configuration and lo when its network is restarted', async () => {
    const pingNeighbours = () => runIn(node, neighbours.map((address) => `ping -c 1 -w 10 ${address}`).join('; '));
    const readState = () => runIn(node, '{ ip -br address; ip route; ip -6 route; } | sort');
    await pingNeighbours();
    await runIn(node, 'ip address add 192.0.2.1/32 dev lo');
    const before = await readState();
    // An event can be repeated without healing it.
    for (const _ of [1, 2]) {
      await runIn(
        node,
        `ip address add 192.0.2.2/32 dev ${link}; ip address add 2001:db8:2::2/64 dev ${link}; ip route add 198.51.100.0/24 dev ${link}`,
      );
      await runLabOk(['fault', LAB, `restart-network:${node}`]);
      await pingNeighbours();
      expect(await readState()).toBe(before);
    }
    await runLabOk(['heal', LAB]);
    expect(await readState()).toBe(before);
  });
});
