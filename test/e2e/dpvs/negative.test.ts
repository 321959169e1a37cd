import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { drivers } from '../../../src/nodes/drivers/index.ts';
import { readFnatLabFile, runLab, runLabOk, writeLab } from '../../support/cli.ts';
import { dockerExec, setUpLabSuite } from '../../support/docker.ts';
import {
  type ExpectedFailure,
  expectFailure,
  type ReportedCheck,
  runAndCollectChecks,
} from '../../support/negative.ts';

/** Set if no DPVS build is available. */
const skipReason = drivers.dpvs.checkBuild();

const NAME = 'negative-dpvs';
const KEEPALIVED_LAB = 'negative-dpvs-vrrp';
const folder = setUpLabSuite(NAME, (name) => name === NAME || name === KEEPALIVED_LAB);

interface Report {
  readonly results: readonly ReportedCheck[];
}

/** Commands that break and repair a running DPVS director, and the check that must detect the problem. */
interface DpvsNegativeTest extends ExpectedFailure {
  readonly breakCommand: string;
  readonly repairCommand: string;
}

const SERVICE = '-t 10.0.0.100:80';
const NEGATIVE_TESTS: readonly DpvsNegativeTest[] = [
  {
    broken: 'the VIP is missing on the WAN port',
    diagnosis: { setting: /dpdk0 is missing 10\.0\.0\.100/ },
    breakCommand: 'dpip addr del 10.0.0.100/32 dev dpdk0',
    repairCommand: 'dpip addr add 10.0.0.100/32 dev dpdk0',
    caughtBy: 'vip.arp',
    actual: /^no node replied/,
  },
  {
    broken: 'the VIP is on the LAN port',
    diagnosis: { setting: /dpdk0 is missing 10\.0\.0\.100/ },
    breakCommand: 'dpip addr del 10.0.0.100/32 dev dpdk0 && dpip addr add 10.0.0.100/32 dev dpdk1',
    repairCommand: 'dpip addr del 10.0.0.100/32 dev dpdk1 && dpip addr add 10.0.0.100/32 dev dpdk0',
    caughtBy: 'nodes.config',
    actual: /dpdk0 is missing 10\.0\.0\.100\/32/,
  },
  {
    broken: 'the service has no LIP',
    diagnosis: { setting: /are none, not 192\.168\.100\.200/ },
    breakCommand: `ipvsadm --del-laddr -z 192.168.100.200 ${SERVICE} -F dpdk1`,
    repairCommand: `ipvsadm --add-laddr -z 192.168.100.200 ${SERVICE} -F dpdk1`,
    caughtBy: 'fnat.lip',
    actual: /192\.168\.100\.200: no reply/,
    alsoFails: ['nodes.config'],
  },
  {
    broken: 'the LIP is on the wrong port',
    diagnosis: { setting: /LIP 192\.168\.100\.200 is on dpdk0/ },
    breakCommand: `ipvsadm --del-laddr -z 192.168.100.200 ${SERVICE} -F dpdk1 && ipvsadm --add-laddr -z 192.168.100.200 ${SERVICE} -F dpdk0`,
    repairCommand: `ipvsadm --del-laddr -z 192.168.100.200 ${SERVICE} -F dpdk0 && ipvsadm --add-laddr -z 192.168.100.200 ${SERVICE} -F dpdk1`,
    caughtBy: 'fnat.lip',
    actual: /192\.168\.100\.200: no reply/,
  },
  {
    broken: 'the service also has the LIP of another service',
    diagnosis: { setting: /192\.168\.100\.201/ },
    breakCommand: `ipvsadm --add-laddr -z 192.168.100.201 ${SERVICE} -F dpdk1`,
    // --del-laddr also removes the address from the port, although the other service still uses it.
    repairCommand: `ipvsadm --del-laddr -z 192.168.100.201 ${SERVICE} -F dpdk1 && dpip addr add 192.168.100.201/32 dev dpdk1 sapool`,
    caughtBy: 'fnat.source',
    actual: /192\.168\.100\.201 to 192\.168\.100/,
  },
  {
    broken: 'DPVS has no route to the real servers',
    diagnosis: { setting: /no route/ },
    breakCommand: 'dpip route del 192.168.100.0/24 dev dpdk1',
    repairCommand: 'dpip route add 192.168.100.0/24 dev dpdk1',
    caughtBy: 'service.responds',
    actual: /^0 of 3 requests succeeded/,
  },
  {
    broken: 'a real server is added without its port',
    diagnosis: { setting: /192\.168\.100\.2\b/ },
    breakCommand: `ipvsadm -d ${SERVICE} -r 192.168.100.2:80 && ipvsadm -a ${SERVICE} -r 192.168.100.2 -b -w 1`,
    repairCommand: `ipvsadm -d ${SERVICE} -r 192.168.100.2:0 && ipvsadm -a ${SERVICE} -r 192.168.100.2:80 -b -w 1`,
    caughtBy: 'table.servers',
    actual: /192\.168\.100\.2:0/,
  },
  {
    broken: 'a real server is missing',
    diagnosis: { setting: /192\.168\.100\.2\b/ },
    breakCommand: `ipvsadm -d ${SERVICE} -r 192.168.100.2:80`,
    repairCommand: `ipvsadm -a ${SERVICE} -r 192.168.100.2:80 -b -w 1`,
    caughtBy: 'table.servers',
    actual: /^192\.168\.100\.3:80 on lb/,
  },
  {
    broken: 'a real server has the wrong weight',
    diagnosis: { setting: /weight/ },
    breakCommand: `ipvsadm -e ${SERVICE} -r 192.168.100.2:80 -b -w 5`,
    repairCommand: `ipvsadm -e ${SERVICE} -r 192.168.100.2:80 -b -w 1`,
    caughtBy: 'table.weight',
    actual: /192\.168\.100\.2:80 5/,
  },
  {
    broken: 'a real server uses NAT forwarding',
    diagnosis: { setting: /lb_kind/ },
    breakCommand: `ipvsadm -d ${SERVICE} -r 192.168.100.2:80 && ipvsadm -a ${SERVICE} -r 192.168.100.2:80 -m -w 1`,
    repairCommand: `ipvsadm -d ${SERVICE} -r 192.168.100.2:80 && ipvsadm -a ${SERVICE} -r 192.168.100.2:80 -b -w 1`,
    caughtBy: 'table.forward',
    actual: /192\.168\.100\.2:80 Masq/,
  },
  {
    broken: 'the service uses the wrong scheduler',
    diagnosis: { setting: /lb_algo|scheduler/ },
    breakCommand: `ipvsadm -E ${SERVICE} -s wlc`,
    repairCommand: `ipvsadm -E ${SERVICE} -s rr`,
    caughtBy: 'table.scheduler',
    actual: /^wlc on lb/,
  },
  {
    broken: 'the service is persistent',
    diagnosis: { setting: /persistence_timeout/ },
    breakCommand: `ipvsadm -E ${SERVICE} -s rr -p 30`,
    repairCommand: `ipvsadm -D ${SERVICE} && ipvsadm -A ${SERVICE} -s rr && ipvsadm -a ${SERVICE} -r 192.168.100.2:80 -b -w 1 && ipvsadm -a ${SERVICE} -r 192.168.100.3:80 -b -w 1 && ipvsadm --add-laddr -z 192.168.100.200 ${SERVICE} -F dpdk1`,
    caughtBy: 'table.persistence',
    actual: /30/,
  },
  {
    broken: 'the director has an extra service',
    diagnosis: { setting: /[ :]81\b/ },
    breakCommand: 'ipvsadm -A -t 10.0.0.100:81 -s rr',
    repairCommand: 'ipvsadm -D -t 10.0.0.100:81',
    caughtBy: 'table.services',
    actual: /10\.0\.0\.100:81/,
  },
  {
    broken: 'the client is on the deny list',
    diagnosis: { setting: /deny list/ },
    breakCommand: `ipvsadm -U ${SERVICE} -k 10.0.0.48`,
    repairCommand: `ipvsadm -V ${SERVICE} -k 10.0.0.48`,
    caughtBy: 'service.responds',
    actual: /^0 of 3 requests succeeded/,
  },
  {
    broken: 'DPVS also has the address of a real server',
    diagnosis: { setting: /dpdk1 has 192\.168\.100\.2\b/ },
    breakCommand: 'dpip addr add 192.168.100.2/32 dev dpdk1',
    repairCommand: 'dpip addr del 192.168.100.2/32 dev dpdk1',
    caughtBy: 'nodes.config',
    actual: /dpdk1 has 192\.168\.100\.2\/32, which belongs to another node/,
  },
  {
    broken: 'the kernel also responds on the VIP',
    diagnosis: { setting: /10\.0\.0\.100.*eth0/ },
    breakCommand: 'ip addr add 10.0.0.100/16 dev eth0 && ip link set eth0 arp on',
    repairCommand: 'ip link set eth0 arp off && ip addr del 10.0.0.100/16 dev eth0',
    caughtBy: 'traffic.errors',
    actual: /reset from lb/,
  },
];

describe.skipIf(skipReason !== undefined)('a broken DPVS director', () => {
  beforeAll(async () => {
    const file = { ...readFnatLabFile(), ...buildTwoArmLab(), lab: NAME };
    await runLabOk(['up', writeLab(folder, file)]);
  });
  afterAll(async () => {
    await runLabOk(['down', NAME]);
  });

  it.each(NEGATIVE_TESTS)('$caughtBy fails when $broken', async (testCase) => {
    await runLabOk(['exec', NAME, 'lb', '--', 'sh', '-ec', testCase.breakCommand]);
    const outcome = await runAndCollectChecks(NAME, mkdtempSync(join(folder, 'c-')));
    await runLabOk(['exec', NAME, 'lb', '--', 'sh', '-ec', testCase.repairCommand]);
    expectFailure(outcome, { ...testCase, node: 'lb' }, `dpvs-${NEGATIVE_TESTS.indexOf(testCase)}`);
  });

  it('large responses time out when offloads are enabled on the real servers and the director link', async () => {
    const setOffloads = async (state: 'on' | 'off') => {
      const args = ['tx', state, 'tso', state, 'gso', state];
      for (const [node, iface] of [
        [`lvslab.${NAME}`, 'lb.1'],
        [`lvslab.${NAME}.rs1`, 'eth0'],
        [`lvslab.${NAME}.rs2`, 'eth0'],
      ] as const)
        expect((await dockerExec(node, ['ethtool', '-K', iface, ...args])).code).toBe(0);
    };
    await setOffloads('on');
    const { stdout } = await runLab(['test', NAME, '--json', '--report', mkdtempSync(join(folder, 'c-'))]);
    await setOffloads('off');
    const { results } = JSON.parse(stdout) as Report;
    // Responses of about 100 bytes fit in one TCP segment, so the contract's small requests still succeed.
    expect(results.find((r) => r.id === 'service.responds')?.verdict, stdout).toBe('passed');
    expect(results.find((r) => r.id === 'run')?.actual ?? '', stdout).toMatch(/^exit code 124/);
  });

  it('fnat.ports fails when the LIP has no free ports', async () => {
    // Use up all 64,511 ports of the LIP within the 300 s UDP connection timeout.
    const changeClientAddress = (change: 'add' | 'del') =>
      runLabOk(['exec', NAME, 'client', '--', 'ip', 'addr', change, '10.0.0.49/16', 'dev', 'eth0']);
    await changeClientAddress('add');
    await runLabOk(['exec', NAME, 'client', '--', 'perl', '-MSocket', '-e', FLOOD]);
    const { stdout } = await runLab(['test', NAME, '--json', '--report', mkdtempSync(join(folder, 'c-'))]);
    // Restart DPVS rather than wait 300 s for the connections to expire.
    for (const command of ['stop', 'start']) await runLabOk(['exec', NAME, 'lb', '--', 'svc', command, 'dpvs']);
    await changeClientAddress('del');
    const { results } = JSON.parse(stdout) as Report;
    expect(results.find((r) => r.id === 'fnat.ports' && r.verdict === 'failed')?.actual ?? '', stdout).toMatch(
      /lb: [1-9]\d* connections found no free port/,
    );
  });

  it('passes again after all repairs', async () => {
    await runLabOk(['test', NAME, '--retries', '2', '--report', mkdtempSync(join(folder, 'c-'))]);
  });
});

describe.skipIf(skipReason !== undefined)('a DPVS director whose keepalived is not configured for DPVS', () => {
  it('vip.arp fails when the VRRP instance has no dpdk_interface', async () => {
    await runLabOk(['up', writeLab(folder, { ...buildOneArmLab(), lab: KEEPALIVED_LAB })]);
    const removeDpdkInterface =
      "sed -i '/dpdk_interface/d' /etc/keepalived/keepalived.conf; svc stop keepalived; svc start keepalived";
    await runLabOk(['exec', KEEPALIVED_LAB, 'lb', '--', 'sh', '-ec', removeDpdkInterface]);
    const { stdout } = await runLab(['test', KEEPALIVED_LAB, '--json', '--report', mkdtempSync(join(folder, 'c-'))]);
    await runLabOk(['down', KEEPALIVED_LAB]);
    const { results } = JSON.parse(stdout) as Report;
    expect(results.find((r) => r.id === 'vip.arp' && r.verdict === 'failed')?.actual ?? '', stdout).toMatch(
      /^no node replied/,
    );
  });
});

/** Takes about 1 s on a busy machine, but 13 s or more if frames are dropped and TCP has to retransmit. */
const DOWNLOADS = `timeout 6 curl -s ${'-o /dev/null http://10.0.0.100/big '.repeat(5).trim()}`;

/**
 * Sends datagrams from 79,500 ports, in batches that the DPVS queue can absorb. That is 15,000 more ports than the LIP
 * has, because a dropped datagram does not use one up.
 */
const FLOOD = `$to = sockaddr_in(80, inet_aton("10.0.0.100"));
for ([48, 65535], [49, 16024]) { ($host, $last) = @$_; for $port (1024 .. $last) {
  socket($s, AF_INET, SOCK_DGRAM, 0) && bind($s, sockaddr_in($port, inet_aton("10.0.0.$host"))) && send($s, "x", 0, $to);
  close $s; select(undef, undef, undef, 0.001) unless $port % 10;
} }`;

/** Builds a lab whose VIP is managed by keepalived. */
function buildOneArmLab() {
  return {
    driver: 'dpvs',
    segments: { lan: '192.168.100.0/24' },
    nodes: {
      client: { kind: 'client', lan: '192.168.100.146' },
      lb: { kind: 'director', lan: '192.168.100.11', lips: ['192.168.100.200'] },
      rs1: { kind: 'realserver', lan: '192.168.100.2' },
    },
    services: { web: { vip: '192.168.100.254', port: 80, mode: 'fnat', reals: { rs1: 1 } } },
    vrrp: { VI_1: { on: 'lan', id: 5, advert: '1s', priorities: { lb: 100 }, addresses: ['web'] } },
    scenario: [{ contract: 'web' }],
  };
}

/** Builds a reduced version of the DPVS tutorial lab: WAN on eth0 (dpdk0) and LAN on eth1. */
function buildTwoArmLab() {
  return {
    driver: 'dpvs',
    segments: { wan: '10.0.0.0/16', lan: '192.168.100.0/24' },
    nodes: {
      client: { kind: 'client', wan: '10.0.0.48' },
      lb: { kind: 'director', wan: '10.0.0.1', lan: '192.168.100.1', lips: ['192.168.100.200', '192.168.100.201'] },
      rs1: { kind: 'realserver', lan: '192.168.100.2' },
      rs2: { kind: 'realserver', lan: '192.168.100.3' },
    },
    services: {
      web: {
        vip: '10.0.0.100',
        port: 80,
        mode: 'fnat',
        scheduler: 'rr',
        reals: { rs1: 1, rs2: 1 },
        lips: ['192.168.100.200'],
      },
      other: { vip: '10.0.0.100', port: 8080, mode: 'fnat', reals: { rs1: 1 }, lips: ['192.168.100.201'] },
      dgram: {
        vip: '10.0.0.100',
        port: 80,
        protocol: 'udp',
        mode: 'fnat',
        reals: { rs1: 1 },
        lips: ['192.168.100.200'],
      },
    },
    vrrp: {},
    scenario: [
      { contract: 'web' },
      { run: { on: 'client', command: DOWNLOADS, title: 'five 60,000-byte downloads complete' } },
    ],
  };
}
