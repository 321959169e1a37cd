import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { loadLab } from '../../../src/app/library/load-lab.ts';
import { findFault } from '../../../src/cluster/faults/enumerate.ts';
import { withMachines } from '../../../src/config/read.ts';
import { renderBlankTemplate } from '../../../src/config/template.ts';
import { getNode, listServices } from '../../../src/core/model/lookup.ts';
import { listStepFaults } from '../../../src/core/model/step.ts';
import { toProgramLogLine } from '../../../src/nodes/base/journal.ts';
import { enablesIpvsSysctl } from '../../../src/nodes/base/node-config.ts';
import { parseKeepalivedLogLine } from '../../../src/programs/keepalived/log.ts';
import { discoverMachines } from '../../../src/verify/actions/discover-machines.ts';
import { selectDiscoveredSteps } from '../../../src/verify/scenario/select-steps.ts';
import { declareStepChecks } from '../../../src/verify/steps/plan.ts';
import { renderVirtualServer } from '../../support/keepalived-configs.ts';
import { loadTypedLab, type MachineState, toSections } from '../../support/machines.ts';

const VIP = '10.0.0.100';
const TEMPLATE = renderBlankTemplate({ name: 'typed', arm: 'two', ha: 'vrrp' });
const WEB_SERVER = { units: { nginx: '*:80' } };
const SERVERS = { rs1: WEB_SERVER, rs2: WEB_SERVER };
const TABLE = [`-A -t ${VIP}:80 -s rr`, ...[2, 3].map((host) => `-a -t ${VIP}:80 -r 192.168.100.${host}:80 -m -w 1`)];

function writeLabFile(yaml = TEMPLATE): string {
  const file = join(mkdtempSync(join(tmpdir(), 'typed-')), 'lab.yaml');
  writeFileSync(file, yaml);
  return file;
}

function discover(states: Readonly<Record<string, MachineState>>, yaml = TEMPLATE) {
  const lab = loadTypedLab(writeLabFile(yaml), states);
  const steps = lab.scenario.map((step) =>
    listStepFaults(step)
      .map(({ text }) => text)
      .join(' + '),
  );
  const endpoints = listServices(lab).map(({ vip, port }) => `${vip}:${port}`);
  return { ...lab, endpoints, faults: steps.filter((text) => text !== '') };
}

function runKeepalived(priority: number, more = '', state: MachineState = {}): MachineState {
  const instance = `vrrp_instance VI {\n interface eth0\n virtual_router_id 51\n priority ${priority}\n virtual_ipaddress {\n ${VIP}\n }\n}\n`;
  return {
    ...state,
    units: { keepalived: undefined, ...state.units },
    files: { '/etc/keepalived/keepalived.conf': instance + more, ...state.files },
  };
}

function runHaproxy(...lines: readonly string[]): MachineState {
  const web = ['listen web', 'bind :80', 'server a 192.168.100.2:80 check', 'server b 192.168.100.3:80 check'];
  const text = ['defaults', 'mode http', ...web, ...lines, ''].join('\n');
  return { units: { haproxy: '*:80', ssh: '*:22' }, files: { '/etc/haproxy/haproxy.cfg': text } };
}

it.each([
  ['/usr/sbin/keepalived -f /etc/keepalived/keepalived.conf', '', 1, []],
  ['/bin/sh check.sh /etc/live.conf', '', 1, []],
  ['/usr/sbin/keepalived --use-file=/etc/live.conf', '', 0, ['inconclusive include /etc/live.conf']],
  ['/usr/sbin/keepalived -f /etc/live.conf', 'untested: [include /etc/live.conf]\n', 0, []],
])('reads only the file that keepalived uses, with the process %j and %j', (command, keys, instances, findings) => {
  const state = { table: TABLE, commands: [`keepalived.service ${command}`] };
  const directors = { lb1: runKeepalived(150, '', { ...state, addresses: [VIP] }), lb2: runKeepalived(100, '', state) };
  const lab = discover({ ...directors, ...SERVERS }, TEMPLATE + keys);
  expect(lab.vrrp).toHaveLength(instances);
  expect(lab.findings?.map(({ verdict, subject }) => `${verdict} ${subject}`)).toEqual(findings);
});

const LDIRECTORD_FILES = {
  '/etc/ha.d/ldirectord.cf': `checkinterval=3\nvirtual=${VIP}:80\n\treal=192.168.100.2:80 masq\n\treal=rs2:80 masq\n`,
};

it('does not reload a keepalived that was started from a shell, and says so', () => {
  const inShell = (priority: number) => ({ ...runKeepalived(priority, '', { table: TABLE }), units: {} });
  const { faults, caveats } = discover({ lb1: inShell(150), lb2: inShell(100), ...SERVERS });
  expect(faults).toContain('cut:lb1');
  expect(faults.join()).not.toContain('keepalived');
  expect(caveats?.untested?.join()).toContain('keepalived on lb1 and lb2: start it with systemctl');
});

describe('a cluster manager that has no reader', () => {
  it('gets a limit, and the loss of each director, link and program, beginning with the active director', () => {
    const lb2 = { ...runHaproxy(), addresses: [VIP, '192.168.100.254%eth1'] };
    const lab = discover({ lb1: runHaproxy(), lb2, ...SERVERS });
    expect(lab).toMatchObject({ endpoints: [`${VIP}:80`], findings: [] });
    expect(lab.blackBoxServices?.[0]?.unknownTimers).toMatchObject({ recoveryMs: 90_000, balancers: ['lb2', 'lb1'] });
    expect(lab.faults).toEqual([
      ...['cut:lb2', 'cut:lb1', 'cut:lb2@wan', 'cut:lb2@lan', 'cut:lb1@wan', 'cut:lb1@lan'],
      ...['isolate:lb2', 'stop:rs1/nginx', 'stop:rs2/nginx', 'cut:rs1', 'hang:rs1/nginx'],
      ...['cut:lb2 + stop:rs1/nginx', 'cut:lb2 + stop:rs2/nginx', 'stop:rs1/nginx + stop:rs2/nginx'],
      // A restart would clear what is wrong only in a program's memory.
      ...['stop:lb2/haproxy', 'stop:lb1/haproxy'],
    ]);
  });

  it.each([
    [{ ldirectord: undefined }, true],
    [{}, false],
  ])('with a table and the programs %j, must survive the stop of a server: %s', (units, mustSurvive) => {
    const lab = discover({ lb1: { table: TABLE, units, files: LDIRECTORD_FILES, addresses: [VIP] }, ...SERVERS });
    expect(lab.services).toMatchObject([{ mode: 'nat', suspends: 'table' }]);
    const stop = lab.scenario.find((step) => step.kind === 'fault' && step.hazard === 'closed port');
    expect(stop && !('gaps' in stop)).toBe(mustSurvive);
  });

  it('requires a server that the table lacks, also in a lab with its own scenario', () => {
    const lb1 = { table: TABLE.slice(0, 2), addresses: [VIP] };
    const lab = discover({ lb1, ...SERVERS }, `${TEMPLATE}scenario: [{ fault: 'cut:lb2' }]\n`);
    expect(lab.requiredServers).toEqual([{ node: 'rs2' }]);
  });

  it('requires requests to reach a server that has weight 0', () => {
    const table = TABLE.map((rule) => (rule.includes('.3:80') ? rule.replace('-w 1', '-w 0') : rule));
    expect(discover({ lb1: { table, addresses: [VIP] }, ...SERVERS }).requiredServers).toEqual([{ node: 'rs2' }]);
  });

  it.each([
    [80, undefined],
    [3306, true],
  ])('detects the application of a virtual service on port %d: %s', (port, needsDetection) => {
    const table = TABLE.map((rule) => rule.replaceAll(':80', `:${port}`));
    expect(discover({ lb1: { table, addresses: [VIP] }, ...SERVERS }).services[0]?.needsDetection).toBe(needsDetection);
  });

  it('expects the servers and timers of ldirectord.cf, whatever the table has', () => {
    const lb = { table: TABLE.slice(0, 2), units: { ldirectord: undefined }, files: LDIRECTORD_FILES };
    const lab = discover({ lb1: { ...lb, addresses: [VIP] }, lb2: lb, ...SERVERS });
    expect(lab.services).toMatchObject([
      { realServers: [{ node: 'rs1' }, { node: 'rs2' }], health: { intervalMs: 3000 } },
    ]);
  });

  it.each([
    ['frontend api', 'stats enable', ['inconclusive']],
    ['frontend api', 'stats uri /', []],
    ['frontend stats', 'stats enable', []],
  ])('suspects a forgotten backend in `%s` with `%s`: %j', (head, statement, verdicts) => {
    const lb1 = { ...runHaproxy(head, 'bind :8080', statement), addresses: [VIP] };
    expect(discover({ lb1, ...SERVERS }).findings?.map(({ verdict }) => verdict)).toEqual(verdicts);
  });

  it('does not stop the only server of its kind, and says so', () => {
    const lb1 = { units: { envoy: '*:80' }, addresses: [VIP] };
    const { faults, caveats } = discover({ lb1, rs1: WEB_SERVER, rs2: { units: { mariadb: '*:3306' } } });
    expect(faults.join()).not.toContain('rs');
    expect(caveats?.untested?.join()).toContain('the failure of rs1 and rs2');
  });
});

describe('a typed keepalived pair', () => {
  const pair = (state: MachineState, more = '') => ({
    lb1: runKeepalived(150, more, state),
    lb2: runKeepalived(100, more, state),
    ...SERVERS,
  });

  it('has the table that was typed beside it, which its backup must have too', () => {
    const { services, vrrp } = discover({ ...pair({}), lb1: runKeepalived(150, '', { table: TABLE }) });
    expect(vrrp).toMatchObject([{ services: ['tcp80'] }]);
    expect(services[0]).not.toHaveProperty('suspends');
  });

  it.each([
    ['keepalived', pair({}, renderVirtualServer('lb_kind NAT', VIP, ['192.168.100.2']))],
    [
      'HAProxy',
      pair({
        ...runHaproxy(),
        files: { '/etc/haproxy/haproxy.cfg': 'listen web\nbind :80\nserver a 192.168.100.2:80\n' },
      }),
    ],
  ])('only warns of a server that the file of %s leaves out', (_, states) => {
    const { findings, requiredServers = [] } = discover(states);
    expect(findings).toMatchObject([{ subject: 'rs2', verdict: 'warning' }]);
    expect(requiredServers.map(({ node }) => node)).not.toContain('rs2');
  });

  it.each([0, 1])('believes a kernel that has expire_nodest_conn = %d', (value) => {
    const sections = { 'ipvs-sysctls': [`net.ipv4.vs.expire_nodest_conn = ${value}`] };
    const director = getNode(discover(pair({ table: TABLE, sections })), 'lb1');
    expect(enablesIpvsSysctl(director, 'expire_nodest_conn')).toBe(value === 1);
  });

  it('gets no stand-in for a script or a mail server', () => {
    const more =
      'global_defs {\n smtp_server 192.168.100.25\n notification_email {\n a@example.com\n }\n smtp_alert on\n}\n';
    const lab = discover(pair({ table: TABLE }, `${more}vrrp_script check {\n script /usr/local/bin/check\n}\n`));
    expect(lab.nodes.map(({ name }) => name)).toEqual(['client', 'lb1', 'lb2', 'rs1', 'rs2']);
    expect(lab.caveats?.replaced).toEqual([]);
  });

  it("has its proxy's timers, and names its files as on the node", () => {
    const lab = discover(pair(runHaproxy('listen stats', 'bind :8404', 'stats uri /')));
    expect(lab).toMatchObject({ endpoints: [`${VIP}:80`], findings: [], proxyTimers: { removalMs: 6000 } });
    expect(lab.faults).toEqual(expect.arrayContaining(['stop:rs1/nginx', 'disable:lb1/haproxy', 'cut:lb1']));
    expect(lab.caveats?.untested?.join()).toContain('port 8404');
    expect(lab.nodes[1]?.keepalived?.path).toBe('lb1:/etc/keepalived/keepalived.conf');
    expect(JSON.stringify(lab)).not.toContain('lvslab-nodes-');
  });

  it.each([
    ['balance uri', true],
    ['balance source', false],
  ])('with "%s", may send a server no request: %s', (line, mayBeIdle) =>
    expect(discover(pair(runHaproxy(line))).requiredServers?.[0]).toEqual({ node: 'rs1', port: 80, mayBeIdle }),
  );

  it('stops the web server of its master, and makes a second backup serve alone', () => {
    const yaml = TEMPLATE.replace('nodes:\n', '$&  lb3: { kind: director, wan: 10.0.0.13, manual: true }\n');
    const { faults } = discover({ ...pair(WEB_SERVER), lb3: runKeepalived(50, '', WEB_SERVER) }, yaml);
    expect(faults).toEqual(expect.arrayContaining(['stop:lb1/nginx', 'cut:lb1 + cut:lb2']));
  });

  it('keeps its services in a written scenario', () => {
    const lab = discover(pair({ table: TABLE }), `${TEMPLATE}scenario: [{ fault: "cut:lb1" }]\n`);
    expect(lab).toMatchObject({ endpoints: [`${VIP}:80`], faults: ['cut:lb1'] });
    expect(lab).not.toHaveProperty('startsUnconfigured');
  });

  it('gets no fault that reboots it', () => {
    const lab = discover(pair({ table: TABLE }));
    const harmless = ['pause:lb1', 'hang:lb1/keepalived', 'kill:rs1/nginx'];
    expect([...harmless, 'kill:lb1'].filter((text) => findFault(lab, text))).toEqual(harmless);
  });

  it('fails if keepalived has failed, or a server is no node', () => {
    const table = [...TABLE, `-a -t ${VIP}:80 -r 192.168.100.77:80 -m -w 1`];
    const { findings } = discover({ ...pair({ table }), lb2: { failed: ['keepalived'] } });
    expect(findings?.filter(({ verdict }) => verdict === 'failed').map(({ subject }) => subject)).toEqual([
      'lb2/keepalived',
      'server 192.168.100.77',
    ]);
  });

  it('is inconclusive, and still tested, if its files cannot be read', () => {
    const lab = discover(pair({ table: TABLE, addresses: [VIP] }, 'includer /etc/hostname\n'));
    expect(lab).toMatchObject({
      endpoints: [`${VIP}:80`],
      findings: [{ id: 'files.tested', verdict: 'inconclusive' }],
    });
  });

  it('selects steps by a pattern', () => {
    const lab = discover(pair({ table: TABLE }));
    expect(selectDiscoveredSteps(lab, /keepalived on lb1 is reloaded/).scenario).toHaveLength(1);
    expect(() => selectDiscoveredSteps(lab, /no such step/)).toThrow('matches no step');
  });
});

it.each([
  ['a secondary address', '[10.0.0.11, 10.0.0.100]', 1],
  ['its first address', '[10.0.0.100, 10.0.0.11]', 0],
])('tests direct routing to %s of a single director', (_, addresses, modelledCount) => {
  const yaml = `lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  client: { kind: client, lan: 10.0.0.9 }
  lb: { kind: director, lan: ${addresses}, manual: true }
  rs1: { kind: realserver, lan: 10.0.0.2, manual: true }
`;
  const table = [`-A -t ${VIP}:80 -s rr`, `-a -t ${VIP}:80 -r 10.0.0.2:80 -g -w 1`];
  const lab = discover({ lb: { table }, rs1: WEB_SERVER }, yaml);
  expect(lab).toMatchObject({ endpoints: [`${VIP}:80`], findings: [] });
  expect(lab.services).toHaveLength(modelledCount);
});

it('takes the mode and the servers of a declared mark from the table, and injects faults', () => {
  const table = TABLE.map((line) => line.replace(`-t ${VIP}:80`, '-f 10'));
  const yaml = `${TEMPLATE}services:\n  web: { vip: ${VIP}, port: 80, mark: 10 }\n`;
  const lab = discover({ lb1: { table, addresses: [VIP] }, ...SERVERS }, yaml);
  expect(lab.services).toMatchObject([{ name: 'web', mode: 'nat' }]);
  expect(lab.faults).toContain('stop:rs1/nginx');
});

it('takes the packets of a mark from the running firewall', () => {
  const table = TABLE.map((line) => line.replace(`-t ${VIP}:80`, '-f 10'));
  const sections = {
    iptables: [`-A PREROUTING -d ${VIP}/32 -p tcp -m tcp --dport 80 -j MARK --set-xmark 0xa/0xffffffff`],
    nft: [`ip daddr ${VIP} tcp dport 80 meta mark set 0x0000000a`],
  };
  const lab = discover({ lb1: { table, addresses: [VIP], sections }, ...SERVERS });
  expect(lab.services).toMatchObject([{ vip: VIP, port: 80, entry: { kind: 'mark' } }]);
});

it('is inconclusive about a firewall mark', () => {
  const lab = discover({ lb1: { table: ['-A -f 7 -s rr', '-a -f 7 -r 192.168.100.2:0 -g -w 1'] } });
  expect(() => selectDiscoveredSteps(lab, undefined)).toThrow('-f 7');
});

describe('a cluster in which nothing works', () => {
  const onlyPcsd = { units: { pcsd: '*:2224' } };

  it.each<[MachineState, string]>([
    [onlyPcsd, 'no VIP was found on lb1 and lb2; only pcsd listens there'],
    [{ units: { pcsd: '*:2224', ssh: '*:22' } }, 'no VIP was found on lb1 and lb2; only pcsd and ssh listen there'],
    [{ addresses: [VIP] }, `no service was found for ${VIP} on lb1 and lb2; nothing listens there`],
  ])('has nothing to test with %j', (state, reason) => {
    const lab = discover({ lb1: state, lb2: state, ...SERVERS });
    expect(() => selectDiscoveredSteps(lab, undefined)).toThrow(`nothing to test: ${reason}`);
  });

  it('is described once, before the wait for its programs', async () => {
    const lab = loadLab(writeLabFile());
    const sections = Object.entries(toSections(onlyPcsd));
    const stdout = sections.flatMap(([name, lines]) => [`@@ ${name}`, ...(lines ?? [])]).join('\n');
    const note = vi.fn();
    const pollUntil = async (condition: () => Promise<unknown>) => {
      await condition();
      expect(note).toHaveBeenCalled();
      return condition();
    };
    const executor = { lab, clock: { pollUntil }, runTimedWithOutput: async () => ({ stdout }) };
    await discoverMachines(executor as never, lab, true, note);
    expect(note.mock.calls).toEqual([
      ['no VIP was found on lb1 and lb2; only pcsd listens there; waiting up to 90 s for a service to start'],
    ]);
  });

  it('still runs a written scenario, which may be what configures it', () => {
    const lab = discover({ lb1: onlyPcsd }, `${TEMPLATE}scenario: [check: { run: { on: lb1, command: 'true' } }]\n`);
    expect(selectDiscoveredSteps(lab, undefined).scenario).toHaveLength(1);
  });
});

describe('a written fault that needs a role', () => {
  const select = (fault: string) => {
    const states = { lb1: { table: TABLE.slice(0, 2) }, ...SERVERS };
    const template = renderBlankTemplate({ name: 'typed', arm: 'two', ha: 'none' });
    return selectDiscoveredSteps(discover(states, `${template}scenario: [fault: ${fault}]\n`), undefined);
  };

  it('applies to a typed cluster', () => expect(select('drain:rs1')).toMatchObject({ faults: ['drain:rs1'] }));

  it.each(['drain:lb1', 'withdraw:lb1', 'unhealthy:rs1'])(
    'such as %s has checks to skip if the lab cannot start',
    (fault) => {
      const lab = loadLab(writeLabFile(`${TEMPLATE}scenario: [fault: ${fault}]\n`));
      expect(lab.scenario.flatMap((step) => declareStepChecks(lab, step))).not.toEqual([]);
    },
  );

  it.each([
    ['drain:rs2', '"rs2" is not a real server'],
    ['unhealthy:rs1', '"rs1" has no health check'],
    ['withdraw:lb1', '"lb1" does not announce any VIP'],
  ])('such as %s is an error if the cluster lacks it', (fault, message) =>
    expect(() => select(fault)).toThrow(`cannot inject ${fault}: ${message}`),
  );
});

it('is inconclusive without the lab file', () => {
  const file = writeLabFile();
  const lab = loadLab(file);
  rmSync(file);
  expect(withMachines(lab, []).findings).toMatchObject([{ actual: expect.stringContaining('no longer there') }]);
});

it.each([
  ['journal: Jan 01 14:00:00 Keepalived[81]: Starting Keepalived v2.3.3 (03/30,2025)', 'started'],
  ["journal: Jan 01 14:00:00 systemd[1]: keepalived.service: Failed with result 'signal'.", 'exited'],
])('reads the journal line "%s"', (line, kind) =>
  expect(parseKeepalivedLogLine(toProgramLogLine(line))).toMatchObject({ kind }),
);
