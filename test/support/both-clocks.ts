/** Compares the test of a typed cluster's copy in virtual time with the test of the cluster itself. */
import { expect, it } from 'vitest';
import type { Report } from '../../src/verify/results/history.ts';
import { listProblems, runLab, runLabOk, spawnLab } from './cli.ts';

interface TypedCluster {
  readonly lab: string;
  /** The blank nodes. */
  readonly nodes: readonly string[];
  /** How many faults the two tests have in common, at least. */
  readonly minCommonFaults: number;
  /** Commands that break the cluster, and a `--grep` pattern for the steps that must notice. */
  readonly misconfiguration: { readonly node: string; readonly commands: string; readonly steps: string };
}

/** Long enough to read the nodes, boot the copies and reach the first faults. */
const MAX_KILL_DELAY_MS = 40_000;
const READ_STATE = `cat /proc/sys/kernel/random/boot_id; ip -brief address; ip route; nft --stateless list ruleset
  [ ! -e /proc/net/ip_vs ] || ipvsadm -Sn
  systemctl show --property Id,MainPID,ActiveState keepalived haproxy nginx frr firewalld corosync pacemaker
  find /etc /root /tmp /var/www -printf '%p %C@\\n' | md5sum`;

async function testOnClock(lab: string, clock: 'real' | 'virtual', ...flags: readonly string[]) {
  const { code, stdout, stderr } = await runLab(['test', lab, '--clock', clock, '--json', ...flags]);
  if (stdout === '') throw new Error(stderr);
  return { code, report: JSON.parse(stdout) as Report };
}

/** Returns for each fault whether the cluster is protected against it. */
function summarizeFaults({ results }: Report): ReadonlyMap<string, string> {
  const verdicts = new Map<string, string>();
  for (const { fault, step, verdict } of results) {
    if (!fault || verdicts.get(step) === 'warning') continue;
    verdicts.set(step, verdict === 'warning' ? verdict : 'passed');
  }
  return verdicts;
}

function formatWarnings({ results }: Report): string {
  const warnings = results.filter(({ fault, verdict }) => fault && verdict === 'warning');
  return warnings.map(({ step, actual }) => `${step}: ${actual}`).join('\n');
}

/** Defines the tests for a cluster that has been typed by the time they run. The last one breaks it. */
export function defineClockComparison({ lab, nodes, minCommonFaults, misconfiguration }: TypedCluster): void {
  const exec = async (node: string, commands: string) =>
    (await runLabOk(['exec', lab, node, '--', 'bash', '-ec', commands])).stdout;

  it('is exactly as before after a test that was killed at a random moment', async () => {
    const readNodes = () => Promise.all(nodes.map((node) => exec(node, READ_STATE)));
    const before = await readNodes();
    const timeoutMs = Math.ceil(Math.random() * MAX_KILL_DELAY_MS);
    await spawnLab(['test', lab], { timeoutMs }).done;
    expect(await readNodes(), `killed after ${timeoutMs} ms`).toEqual(before);
  });

  it('gets the same verdicts on both clocks', async () => {
    const copy = await testOnClock(lab, 'virtual');
    expect(listProblems(copy.report)).toEqual([]);
    const original = await testOnClock(lab, 'real');
    expect(listProblems(original.report)).toEqual([]);

    const [virtual, real] = [summarizeFaults(copy.report), summarizeFaults(original.report)];
    const common = [...real.keys()].filter((step) => virtual.has(step));
    const describe = (verdicts: typeof real) => common.map((step) => `${step}: ${verdicts.get(step)}`);
    const warnings = [copy, original].map(({ report }) => formatWarnings(report));
    expect(describe(virtual), warnings.join('\nIn real time:\n')).toEqual(describe(real));
    expect(common.length).toBeGreaterThanOrEqual(minCommonFaults);
  });

  it('fails on both clocks once it has a misconfiguration', async () => {
    await exec(misconfiguration.node, misconfiguration.commands);
    for (const clock of ['virtual', 'real'] as const) {
      const { code, report } = await testOnClock(lab, clock, '--bail', '--grep', misconfiguration.steps);
      expect(code, `${clock}: ${listProblems(report).join('\n')}`).toBe(1);
    }
  });
}

/** Returns a keepalived.conf for lb1 and lb2, which share a VIP and give it up if a program is not running. */
export function renderVrrpPair(vip: string, program: string): string {
  return `vrrp_script running {
  script "/usr/bin/pgrep -x ${program}"
  interval 2
  fall 2
}
vrrp_instance web {
  interface eth0
  virtual_router_id 51
  @lb1 priority 150
  @lb2 priority 100
  virtual_ipaddress {
    ${vip}/24
  }
  track_script {
    running
  }
}`;
}
