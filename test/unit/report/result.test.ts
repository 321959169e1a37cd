import { join } from 'node:path';
import { expect, it } from 'vitest';
import { loadLab } from '../../../src/app/library/load-lab.ts';
import { getImportFolder } from '../../../src/config/discovery.ts';
import { Failure } from '../../../src/core/errors/failure.ts';
import { type CheckResult, countResults } from '../../../src/core/events.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { describeService } from '../../../src/report/terminal/cluster.ts';
import { describeNewConnections, describeOpenConnections } from '../../../src/report/terminal/impact.ts';
import { formatEarlyInterruption, formatTestResult, type TestResult } from '../../../src/report/terminal/result.ts';
import type { Report } from '../../../src/verify/results/history.ts';
import { getStepHandler } from '../../../src/verify/steps/plan.ts';
import { createTranslator, describeFaults } from '../../../src/verify/steps/step-names.ts';
import { importFixture } from '../../support/import-fixtures.ts';
import { renderInstance, renderVirtualServer } from '../../support/keepalived-configs.ts';

const lab = loadLab('fnat-keepalived', {});
const [CONTRACT = '', SERVER_FAULT = '', FAILOVER = ''] = lab.scenario.map((step) =>
  getStepHandler(step).title(lab, step),
);

function createResult(step: string, fields: Partial<CheckResult> = {}): CheckResult {
  const texts = { id: 'service.responds', subject: 'web', expected: '', actual: 'no response' } as const;
  return { ...texts, step, verdict: 'passed', evidence: [], ms: 0, ...fields };
}

function createOutage(metrics: Record<string, number>, fields: Partial<CheckResult> = {}): CheckResult {
  return createResult(FAILOVER, { id: 'failover.outage', fault: { text: 'kill:lb1' }, metrics, ...fields });
}

const PASSING = [
  createResult(CONTRACT),
  createResult(SERVER_FAULT),
  createOutage({ outageMs: 3600, lost: 9, lostShare: 1 }),
];

function format(results: readonly CheckResult[], fields: Partial<Report> = {}, rest: Partial<TestResult> = {}) {
  const software = ['keepalived 1:2.3.3-1'];
  const nodes = ['lb1', 'lb2'].map((name) => ({ name, kernelVersion: '6.12.3', software }));
  const report = { ms: 16_000, nodes, diagnoses: [], results, counts: countResults(results), ...fields } as Report;
  return formatTestResult({ lab, report, roles: [], lintWarnings: [], exitCode: 0, ...rest });
}

it('names the driver, the versions and an emulated mode', () =>
  expect(format(PASSING).slice(0, 4)).toEqual([
    'Kernel LVS 6.12 and keepalived 2.3.3 on lb1 and lb2.',
    '',
    '192.168.100.254:80 (web)  emulated Full-NAT to rs1 and rs2',
    '  ✓ forwards traffic',
  ]));

it('says at the top that the lab has switched to another version of a proxy', () => {
  const fallback = { kind: 'failed', message: '', hint: '', version: '1.22' } as const;
  const observation = { program: 'nginx', files: {}, names: [], listeners: [], backends: [], fallback };
  const proxyObservations = ['rs1', 'rs2'].map((node) => ({ ...observation, node }));
  const lines = format(PASSING, {}, { lab: { ...lab, proxyObservations } });
  expect(lines[0]).toMatch(/on lb1 and lb2\. The lab has switched to nginx 1\.22 on rs1/);
});

it.each([
  ['dns', '  ✗ forwards traffic, but requests to dns fail'],
  [
    'web',
    '  ✗ forwards traffic, but fails the check "No request is lost and no connection breaks outside a permitted outage"',
  ],
])('says which service has lost requests during the contract of web: %s', (service, line) => {
  const loss = createResult(CONTRACT, { id: 'service.available', verdict: 'failed', about: { service } });
  const text = format([createResult(CONTRACT), loss], {}, { exitCode: 1 }).join('\n');
  expect(text.replaceAll(/\n {6}/g, ' ').split('\n')).toContain(line);
});

it('does not repeat the reason for an inconclusive check as a caveat', () => {
  const actual = 'a.conf:3: the lab lacks a gateway; give its file';
  const doubt = createResult(CONTRACT, { id: 'files.tested', verdict: 'inconclusive', actual });
  const caveats = { untested: ['a.conf:3 the lab lacks a gateway', 'a script'] };
  const lines = format([...PASSING, doubt], { caveats }, { exitCode: 3 });
  expect(lines.filter((line) => line.startsWith('Not tested'))).toEqual(['Not tested: a script.']);
});

it('says why a service could not be tested, however long the error is', () => {
  const doubt = createResult(CONTRACT, { verdict: 'inconclusive', actual: 'the lab has guessed its client' });
  const error = createResult(CONTRACT, { id: 'script.works', verdict: 'failed', actual: 'word '.repeat(400) });
  const lines = format([doubt, error], {}, { exitCode: 1 });
  expect(lines).toContain('  ? could not be tested');
  expect(lines).toContain('inconclusive: web: the lab has guessed its client');
});

it('says first what has kept a test from its faults', () => {
  const omission = createResult(CONTRACT, { id: 'files.tested', verdict: 'inconclusive', actual: 'left out' });
  const obstacle = createResult(CONTRACT, { verdict: 'inconclusive', actual: 'no route' });
  const lines = format([omission, obstacle], {}, { exitCode: 3 });
  expect(lines.find((line) => line.startsWith('inconclusive'))).toBe('inconclusive: web: no route');
});

it('does not hold the failure of another service against a service that works', () => {
  const warning = createResult(CONTRACT, { id: 'configuration.clean', verdict: 'failed' });
  const blocked = createResult(CONTRACT, { id: 'service.available', verdict: 'blocked' });
  expect(format([...PASSING, warning, blocked], {}, { exitCode: 1 })).toContain('  ✓ forwards traffic');
});

it.each([
  ['vip.arp', '?'],
  ['vrrp.master', '✗'],
] as const)('after vip.arp has failed without a fault, marks a fault that fails %s with %s', (id, mark) => {
  const earlier = createResult(CONTRACT, { id: 'vip.arp', verdict: 'failed' });
  const later = createResult(FAILOVER, { id, verdict: 'failed' });
  const text = format([...PASSING, earlier, later], {}, { exitCode: 1 }).join('\n');
  expect(text).toContain(`${mark} lb1 loses power`);
  expect(text.includes('failed before any fault')).toBe(mark === '?');
});

it('does not hold an error in the files against a service that works', () => {
  const error = createResult(CONTRACT, { id: 'script.works', verdict: 'failed' });
  const lines = format([...PASSING, error], {}, { exitCode: 1 });
  expect(lines).toContain('  ✓ forwards traffic');
  expect(lines.join('\n')).toContain('lb1 loses power');
});

it.each([
  ['persistence_timeout 50', ['10.40.0.21', '10.40.0.22'], 250, 'some, for 9.0 s'],
  ['persistence_timeout 50', ['10.40.0.21'], 250, 'all, for 9.0 s'],
  ['', ['10.40.0.21', '10.40.0.22'], 1, '1 request'],
  ['', ['10.40.0.21', '10.40.0.22'], 2, 'some, for 9.0 s'],
  ['', ['10.40.0.21', '10.40.0.22'], 250, 'all, for 9.0 s'],
])(
  'with %j and the servers %j, says of a server that has lost %d requests in a row: %s',
  (line, servers, lost, text) => {
    const { lab } = importFixture({ 'a.conf': renderVirtualServer(line, '10.40.0.100', servers) });
    const step = lab.scenario.find((one) => one.kind === 'fault' && one.hazard === 'lost server');
    const title = step ? getStepHandler(step).title(lab, step) : '';
    const outage = createOutage({ outageMs: 9000, lost, lostShare: 1 }, { step: title, service: 'tcp80' });
    expect(format([outage], {}, { lab }).join('\n')).toContain(text);
  },
);

it.each([
  [renderInstance(100) + renderVirtualServer(), 'loses its link eth0'],
  [
    'ip address add 10.40.0.100 dev eth1\nipvsadm -A -t 10.40.0.100:80\nipvsadm -a -t 10.40.0.100:80 -r 10.40.0.21\n',
    'loses its link',
  ],
])('names an interface only if a file does: %#', (text, predicate) => {
  const { lab } = importFixture({ director: text });
  const imported = { ...lab, origin: { file: join(getImportFolder(), 'a', 'lab.yaml') } };
  const step = lab.scenario.find((one) => one.kind === 'fault' && one.hazard === 'cut link');
  expect(step?.kind === 'fault' && describeFaults(imported as Lab, step)).toEqual({ subject: 'lb1', predicate });
  const cause = `when the link of lb1 on ${step?.kind === 'fault' && step.faults[0].segments[0]} is cut`;
  expect(createTranslator(imported as Lab)(cause)).toBe(`when lb1 ${predicate}`);
});

it('keeps the last server of a service apart from the others, and names that service', () => {
  const single = renderVirtualServer('', '10.40.0.101', ['10.40.0.23']);
  const { lab } = importFixture({ 'a.conf': renderVirtualServer() + single });
  const findTitle = (node: string) => {
    const step = lab.scenario.find(
      (one) => one.kind === 'fault' && one.hazard === 'closed port' && one.faults[0].node === node,
    );
    return step ? getStepHandler(step).title(lab, step) : '';
  };
  const gap = 'the service has no other server';
  const results = [
    createOutage({ outageMs: 2000, lost: 9, lostShare: 0.5 }, { step: findTitle('rs1'), verdict: 'warning' }),
    createOutage({ lost: 9, lostShare: 1 }, { step: findTitle('rs3'), verdict: 'warning', subject: 'tcp80-2', gap }),
  ];
  const text = format(results, {}, { lab }).join('\n');
  expect(text).toMatch(/rs1 closes its port +half, for 2.0 s\n.*rs3 closes its port +all, until repaired/);
  expect(text).toContain('warning: 10.40.0.101:80 has no other server');
});

it('lists the most harmful warning first, with its worst figure, and none that is inherent', () => {
  const warn = (gap: string, metrics: Record<string, number>, fields: Partial<CheckResult> = {}) =>
    createOutage({ lost: 9, lostShare: 1, ...metrics }, { verdict: 'warning', gap, ...fields });
  const lines = format([
    ...PASSING,
    warn('connections hang', { outageMs: 100 }),
    warn('the outage can last for 40 s', { outageMs: 3000, worstCaseMs: 40_000 }),
    warn('the outage can last for 90 s', { outageMs: 3000, worstCaseMs: 90_000 }),
    warn('no sorry server took over', {}, { warning: 'no-fallback-server' }),
    warn('a director keeps its traffic', {}),
  ]);
  expect(lines.filter((line) => line.startsWith('warning: '))).toEqual([
    'warning: a director keeps its traffic',
    'warning: the outage can last for 90 s (and 1 more like it)',
    'warning: connections hang',
  ]);
  expect(lines.at(-1)).toMatch(/^Passed with 3 warnings/);
});

it.each([
  [14_000, ['all, for 3.6 s']],
  [49_820, ['all, for 3.6 s', 'director back after 49.8 s']],
])('shows a return after %i ms as %j', (convergenceMs, cells) => {
  const back = createResult(FAILOVER, { id: 'return.nexthops', metrics: { convergenceMs } });
  expect(describeNewConnections([createOutage({ outageMs: 3600, lost: 9, lostShare: 1 }), back])).toEqual(cells);
});

it('counts the caveats that do not fit, and gives up stand-ins before untested parts', () => {
  const createTexts = (count: number) => Array.from({ length: count }, (_, i) => 'x'.repeat(i + 1));
  const lines = format(PASSING, { caveats: { untested: createTexts(12), replaced: createTexts(30) } });
  const count = (label: string) => lines.filter((line) => line.startsWith(label)).length;
  expect(lines).toHaveLength(33);
  expect(count('Not tested: ')).toBe(12);
  expect(lines.at(-2)).toBe(`--verbose also lists ${30 - count('Replaced: ')} more stand-ins.`);
});

it.each([0, 1])('names a replaced script with exit code %d, however long the result is', (exitCode) => {
  const { lab } = importFixture({ 'k.conf': renderInstance(100, 'notify_master /usr/local/bin/promote') });
  const untested = Array.from({ length: 40 }, (_, i) => 'x'.repeat(i + 1));
  const lines = format(PASSING, { caveats: { ...lab.caveats, untested } }, { lab, exitCode });
  expect(lines.filter((line) => line.includes('promote'))).toEqual([
    'Replaced: /usr/local/bin/promote, by a script that logs its calls.',
  ]);
});

it('does not show a step as passed if it was blocked or interrupted', () => {
  const blocked = format([...PASSING.slice(0, 2), createResult(FAILOVER, { verdict: 'blocked' })], {}, { exitCode: 3 });
  const interrupted = format(PASSING, { interrupted: true }, { exitCode: 130 });
  for (const lines of [blocked, interrupted]) {
    expect(lines.join('\n')).not.toContain('lb1 loses power');
    expect(lines).toContain('1 of 3 steps was not tested.');
  }
});

it('shows a failure without a diagnosis, also of a step that the scenario does not name', () => {
  const results = [...PASSING, createResult('an unknown step', { verdict: 'failed', actual: 'a\u001b[2J\nb' })];
  const lines = format(results, { virtualTime: { seed: 7, ms: 1 } }, { exitCode: 1 });
  expect(lines).toContain('  ✗ an unknown step');
  expect(lines.find((line) => line.startsWith('error: '))).toMatch(/^error: web: a[ -~]+b$/);
  expect(lines.at(-1)).toContain('Add `--seed 7` to repeat this run.');
});

it('shows a failure that several steps of an interrupted run share once', () => {
  const failure = { verdict: 'failed', actual: 'lb1: Unknown keyword' } as const;
  const results = [createResult(CONTRACT, failure), createResult(SERVER_FAULT, { ...failure, subject: 'mail' })];
  const lines = format(results, { interrupted: true }, { exitCode: 130 });
  expect(lines.filter((line) => line.startsWith('error: '))).toEqual([
    'error: web: lb1: Unknown keyword (and 1 more like it)',
  ]);
});

it('shortens the output of a program that has not started', () => {
  const log = Array.from({ length: 50 }, (_, i) => `line ${i + 1}`);
  const rejection = new Failure('failed', 'no-testable-service', ['lb1 did not start:', ...log].join('\n'));
  const lines = format([], { error: rejection.message }, { exitCode: 1, rejection });
  expect(lines).toEqual(expect.arrayContaining(['error: lb1 did not start', '  line 1', '  line 50']));
  expect(lines.length).toBeLessThanOrEqual(25);
});

it.each([
  [{ outageMs: 33_820, lost: 672, lostShare: 0.5, worstCaseMs: 50_000 }, 'warning', 'half, for 33.8 s'],
  [{ outageMs: 25, lost: 1, lostShare: 0.3, deadServerMs: 3900 }, 'passed', 'some, for up to 3.9 s'],
  [{ lost: 9, lostShare: 1 }, 'warning', 'all, until repaired'],
  [{ lost: 0 }, 'failed', 'may fail, until repaired'],
  [{ outageMs: 0, lost: 0 }, 'passed', 'none'],
  [{ outageMs: 0, lost: 0, missedTargets: 1 }, 'passed', 'not measured'],
] as const)('describes the new connections of %j (%s) as "%s"', (metrics, verdict, text) =>
  expect(describeNewConnections([createOutage(metrics, { verdict })])).toEqual([text]),
);

it.each([
  [{}, 'served by'],
  [{ 'haproxy.cfg': 'listen web\n  bind :80\n  server one 10.40.0.21:80\n' }, 'proxied to'],
])('calls a service proxied only if a proxy runs (%#)', (files, relation) => {
  const imported = importFixture({ 'a.conf': renderInstance(100), ...files }).lab;
  const direct = { ...imported, origin: { file: join(getImportFolder(), 'a', 'lab.yaml') } } as Lab;
  const services = (imported.blackBoxServices ?? []).map((one) => ({ ...one, servers: ['rs1'] }));
  const headings = services.map((one) => describeService(direct, one));
  expect(headings.join()).toContain(`${relation} rs1`);
});

it("does not say that no connection fails if only persistence has kept the lab's client on a server", () => {
  const fields = { id: 'service.servers', verdict: 'failed', metrics: { serversInService: 0 } } as const;
  const [outage, servers] = [createOutage({ outageMs: 0, lost: 0 }), createResult(FAILOVER, fields)];
  expect(describeNewConnections([outage, servers])).toEqual(['all of new clients']);
  expect(describeNewConnections([servers, outage])).toEqual(['none']);
});

it('shows the risk of a return that has lost nothing', () => {
  const fields = { id: 'return.outage', verdict: 'warning', warning: 'early-return' } as const;
  const results = [createOutage({ outageMs: 0 }), createOutage({ outageMs: 0 }, fields)];
  expect(describeNewConnections(results)).toEqual(['none', 'on return: may fail']);
});

it('shows the service that a fault has harmed, and names the other VIP', () => {
  const { lab } = importFixture({ 'a.conf': renderVirtualServer() + renderVirtualServer('', '10.40.0.101') });
  const [first = '', second = '', step = ''] = lab.scenario.map((one) => getStepHandler(one).title(lab, one));
  const outage = createOutage({ lost: 9 }, { step, verdict: 'failed', service: 'tcp80-2' });
  const text = format([createResult(first), createResult(second), outage], {}, { lab, exitCode: 1 }).join('\n');
  expect(text).toMatch(/^10.40.0.101:80 .*\n.*\n.*1 other service passed, including 10.40.0.100$/m);
});

it('gives the time of a takeover if there was nothing to request', () => {
  const { fault: _, ...takeover } = createOutage({ firstAdvertMs: 3609 }, { id: 'failover.master' });
  expect(describeNewConnections([takeover])).toEqual(['not measured; the backup takes over after 3.6 s']);
});

it.each([
  [{ flows: 3, flowsBroken: 0 }, 'survive'],
  [{ flows: 3, flowsBroken: 2 }, 'some break'],
  [{ flows: 3, flowsBroken: 3, flowsTimedOut: 3, flowsHanging: 1 }, 'all hang'],
  [{ flows: 2, flowsBroken: 0, connections: 200, broken: 96 }, 'half break'],
  [{ flows: 2, flowsBroken: 1, connections: 200, broken: 0 }, 'some break'],
  [{}, ''],
])('describes the open connections of %j as "%s"', (metrics, text) =>
  expect(describeOpenConnections(lab, [createOutage({ outageMs: 1, ...metrics })])).toBe(text),
);

it.each([
  [0.5, 'some break'],
  [1, 'all break'],
])('describes one broken connection behind ECMP, if %d of the new ones fail, as "%s"', (lostShare, text) => {
  const routed = loadLab('dr-bgp', {});
  const outage = createOutage({ outageMs: 1, lostShare, flows: 1, flowsBroken: 1 }, { service: 'web' });
  expect(describeOpenConnections(routed, [outage])).toBe(text);
});

it.each([
  ['reload:lb1/haproxy', 2, 'closed when idle'],
  ['reload:lb1/haproxy', 1, 'all break'],
  ['stop:lb1/haproxy', 2, 'all break'],
])('describes two connections that %s ends, %d of them between requests, as "%s"', (fault, flowsClosedIdle, text) => {
  const outage = createOutage({ outageMs: 0, flows: 2, flowsBroken: 2, flowsClosedIdle });
  expect(describeOpenConnections(lab, [{ ...outage, fault: { text: fault } }])).toBe(text);
});

it('says which port a lasting outage is about, if it spares the other services', () => {
  const services = lab.services.flatMap((web) => [web, { ...web, name: 'admin', port: 81 }]);
  const outage = createOutage({ lost: 9, lostShare: 1 }, { verdict: 'warning', service: 'admin' });
  const larger = { ...lab, services };
  const [, , step = ''] = lab.scenario.map((one) => getStepHandler(one).title(larger, one));
  expect(format([{ ...outage, step }], {}, { lab: larger }).join('\n')).toContain('all, until repaired (port 81)');
});

it('names the files that have the same role together', () => {
  const roles = ['a.cfg', 'b.cfg'].map((file) => ({ file, role: 'HAProxy on lb1' }));
  expect(format(PASSING, {}, { roles })).toContain('a.cfg and b.cfg: HAProxy on lb1.');
});

it('describes equal hosts once, and cuts the list of their files that are not applied', () => {
  const roles = ['gw1', 'gw2'].flatMap((name) => {
    const unappliedFiles = ['/a', ...(name === 'gw1' ? ['/b'] : []), '/c', '/d', '/e'];
    return [
      { file: name, role: '', host: { name, description: 'a director', unappliedFiles } },
      { file: `${name}/etc/nftables.conf`, role: `the firewall on ${name}` },
    ];
  });
  expect(format(PASSING, {}, { roles })[1]).toBe(
    'gw1 and gw2: each a director. Not applied: /a, /b on gw1, /c and 2 more.',
  );
});

it('reports an error once if several machines have it', () => {
  const diagnoses = ['lb1', 'lb2'].map((node) => ({
    cause: 'vrrp-tracking' as const,
    nodes: [node],
    summary: `On ${node}, nothing reacts.`,
    source: `${node}/keepalived.conf:1  vrrp_instance A {`,
    evidence: [],
    fix: '',
  }));
  const lines = format([createResult(CONTRACT, { verdict: 'failed' })], { diagnoses }, { exitCode: 1 });
  expect(lines.filter((line) => line.startsWith('error'))).toEqual(['error: on lb1, nothing reacts (likewise on lb2)']);
});

it('says first that a program has not run, even beside a failure', () => {
  const doubts = ['file a.conf', 'program unbound'].map((subject) =>
    createResult(CONTRACT, { id: 'files.tested', subject, verdict: 'inconclusive', actual: `no ${subject}` }),
  );
  const lines = format([...doubts, createResult(CONTRACT, { verdict: 'failed' })], {}, { exitCode: 1 });
  expect(lines).toContain('inconclusive: program unbound: no program unbound');
});

it('says that nothing was tested after an interruption before the lab is ready', () => {
  expect(formatEarlyInterruption([{ file: 'bird.conf', role: 'BIRD on lb1' }], 12_300)).toEqual([
    'bird.conf: BIRD on lb1.',
    'Interrupted after 12 s, while the lab was being prepared. Nothing was tested.',
  ]);
});

it('omits the name that an import has given the lab', () => {
  const { lab } = importFixture({ 'keepalived.conf': renderInstance(100) });
  const imported = { ...lab, origin: { file: join(getImportFolder(), 'a', 'lab.yaml') } };
  expect(createTranslator(imported as Lab)(`${lab.lab}: 1 request was lost`)).toBe('1 request was lost');
});

it('keeps three assumptions of a pass that does not fit on a screen', () => {
  const assumed = ['a', 'b', 'c', 'd'].map((letter) => `${letter.repeat(9)} `.repeat(150));
  const lines = format(PASSING, { caveats: { assumed } } as unknown as Partial<Report>);
  expect(lines.filter((line) => line.startsWith('Assumed: '))).toHaveLength(3);
});
