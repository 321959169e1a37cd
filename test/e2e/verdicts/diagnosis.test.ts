import { expect, it } from 'vitest';
import { type LabFile, writeLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';
import { runAndCollectChecks, writeBrokenLab } from '../../support/negative.ts';

const PREFIX = 'diagnosis-';
const folder = setUpLabSuite('diagnosis', (lab) => lab.startsWith(PREFIX));

async function expectSingleCause(path: string, nodes: readonly string[], setting: RegExp): Promise<void> {
  const { code, diagnoses, output } = await runAndCollectChecks(path);
  expect(diagnoses, output).toMatchObject([{ nodes, summary: expect.stringMatching(setting) }]);
  expect(code, output).toBe(1);
}

/** Builds a lab whose two directors serve the VIP themselves. */
function buildPairLab(name: string, inject: string, master: object, instance: object): LabFile {
  return {
    lab: `${PREFIX}${name}`,
    segments: { lan: '10.40.0.0/24' },
    nodes: {
      client: { kind: 'client', lan: '10.40.0.9' },
      lb1: { kind: 'director', lan: '10.40.0.11', serve: ['80/tcp'], ...master },
      lb2: { kind: 'director', lan: '10.40.0.12', serve: ['80/tcp'] },
    },
    services: {},
    vrrp: {
      FRONT: { on: 'lan', id: 40, priorities: { lb1: 100, lb2: 90 }, addresses: ['10.40.0.100/24'], ...instance },
    },
    scenario: [{ fault: { inject, vip: '10.40.0.100' } }],
  };
}

it('names a health check port on which nothing listens', async () => {
  const node = ['lb1', 'lb2'];
  const scenario = [{ contract: 'web' }, { fault: 'kill:lb1' }];
  const path = writeBrokenLab(
    folder,
    { lab: 'fnat-keepalived', node, conf: [/connect_port 80/g, 'connect_port 8080'], scenario },
    `${PREFIX}port`,
  );
  await expectSingleCause(path, node, /health checks use port 8080 .*where nothing listens/);
});

it('names vrrp_strict when the VIP never responds', async () => {
  const conf = `global_defs {
  vrrp_strict
}
vrrp_instance FRONT {
  interface eth0
  virtual_router_id 40
  priority 100
  virtual_ipaddress {
    10.40.0.100/24
  }
}
`;
  const file = buildPairLab('strict', 'kill:lb1', { keepalived: './lb1.conf', needs: ['netfilter'] }, {});
  await expectSingleCause(writeLab(folder, file, { 'lb1.conf': conf }), ['lb1'], /vrrp_strict/);
});

it('names the missing health check when a dead server keeps getting requests', async () => {
  const scenario = [{ fault: { inject: 'kill:rs1', outage: '1s' } }];
  const path = writeBrokenLab(folder, { lab: 'dr-one-arm', scenario }, `${PREFIX}unchecked`);
  await expectSingleCause(path, ['lb'], /no health check/);
});

it('names one-packet scheduling when NAT replies keep the address of the real server', async () => {
  const file: LabFile = {
    lab: `${PREFIX}ops`,
    segments: { front: '10.40.0.0/24', back: '10.41.0.0/24' },
    nodes: {
      client: { kind: 'client', front: '10.40.0.9' },
      lb: { kind: 'director', front: '10.40.0.11', back: '10.41.0.1' },
      rs: { kind: 'realserver', back: '10.41.0.21', routes: { default: '10.41.0.1' } },
    },
    services: { dns: { vip: '10.40.0.100', port: 53, protocol: 'udp', mode: 'nat', ops: true, reals: { rs: 1 } } },
    vrrp: {},
    scenario: [{ contract: 'dns' }],
  };
  await expectSingleCause(writeLab(folder, file), ['lb'], /one-packet scheduling/);
});

it('names a track weight that is too small for a failover', async () => {
  const file = buildPairLab('weight', 'stop:lb1/nginx', {}, { track: [{ script: '/usr/bin/pidof nginx', weight: 2 }] });
  await expectSingleCause(writeLab(folder, file), ['lb1'], /track weight lowers the priority to 100/);
});

it.each([
  [
    'a prefix',
    'rs2',
    'ip addr add 10.41.0.3/8 dev eth0; ip addr del 10.41.0.3/24 dev eth0',
    /prefix \/8/,
    /^with 10\.41\.0\.3\/24/,
  ],
  [
    'a route',
    'rs2',
    'ip route add 10.40.0.0/24 via 10.41.0.12',
    /is not in the lab file|take the route/,
    /deleted on rs2/,
  ],
  [
    'a sysctl of the backup',
    'lb2',
    'sysctl -w net.ipv4.conf.eth1.forwarding=0',
    /eth1\.forwarding is 0/,
    /forwarding=1 on lb2, 20 of 20/,
  ],
] as const)('confirms %s by experiment, and names its line', async (name, node, command, setting, confirmation) => {
  const server = (host: number) => ({ kind: 'realserver', back: `10.41.0.${host}`, routes: { default: '10.41.0.1' } });
  const instance = (on: string, id: number, address: string) => ({
    on,
    id,
    sync: 'pair',
    priorities: { lb1: 150, lb2: 100 },
    addresses: [address],
  });
  const nodes = {
    client: { kind: 'client', front: '10.40.0.9' },
    lb1: { kind: 'director', front: '10.40.0.11', back: '10.41.0.11' },
    lb2: { kind: 'director', front: '10.40.0.12', back: '10.41.0.12' },
    rs1: server(2),
    rs2: server(3),
  };
  const file: LabFile = {
    lab: `${PREFIX}${name.split(' ')[1]}`,
    segments: { front: '10.40.0.0/24', back: '10.41.0.0/24' },
    nodes: { ...nodes, [node]: { ...nodes[node], setup: './setup.sh' } },
    services: { web: { vip: '10.40.0.100', port: 80, mode: 'nat', reals: { rs1: 1, rs2: 1 } } },
    vrrp: { OUT: instance('front', 40, 'web'), IN: instance('back', 41, '10.41.0.1') },
    scenario: [{ contract: 'web' }, ...(node === 'lb2' ? [{ fault: 'kill:lb1' }] : [])],
  };
  const path = writeLab(folder, file, { 'setup.sh': `${command}\n` });
  // In real time, a busy machine can use up the time for experiments.
  const { diagnoses, output } = await runAndCollectChecks(path, undefined, ['--clock', 'virtual']);
  expect(diagnoses[0], output).toMatchObject({
    nodes: [node],
    summary: expect.stringMatching(setting),
    confirmation: expect.stringMatching(confirmation),
    evidence: expect.arrayContaining([expect.stringContaining('setup.sh:1')]),
  });
});
