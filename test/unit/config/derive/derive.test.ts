import { createHash } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { buildNodeFiles } from '../../../../src/cluster/provision/files.ts';
import { readLab } from '../../../../src/config/read.ts';
import { formatDiagnostic } from '../../../../src/core/errors/diagnostic.ts';
import type { Lab } from '../../../../src/core/model/lab.ts';
import { getNode } from '../../../../src/core/model/lookup.ts';
import { kernels } from '../../../../src/nodes/kernels/index.ts';
import { buildFindingCheck, buildKeepalivedChecks } from '../../../../src/verify/checks/configuration/configuration.ts';
import { buildHealthTrafficChecks } from '../../../../src/verify/checks/health.ts';
import { planAllowances } from '../../../../src/verify/prediction/allowances.ts';
import {
  findHazardStep,
  importFixture,
  listImportedSteps,
  readNodeFile,
  tryImportFixture,
} from '../../../support/import-fixtures.ts';
import {
  renderInstance,
  renderPair,
  renderTrackingPair,
  renderVirtualServer,
} from '../../../support/keepalived-configs.ts';
import { getPhases } from '../../../support/phases.ts';
import { observeAsHinted } from '../../../support/proxy-observations.ts';
import { buildRecording, logEntry } from '../../../support/recording.ts';

const SERVICE = renderVirtualServer('lb_algo wrr').replace('TCP_CHECK', 'weight 2\n    TCP_CHECK');
const append = (text: string) => ({ edit: (yaml: string) => `${yaml}${text}\n` });

/** Lists the verdict of each finding's check, with its ID and subject. */
const listVerdicts = (lab: Lab) =>
  (lab.findings ?? [])
    .map((finding) => buildFindingCheck(lab, finding))
    .map(({ id, subject, evaluate }) => `${evaluate(buildRecording(lab, {})).verdict} ${id} ${subject}`);

describe('an edit of keepalived.conf alone', () => {
  function importAndEdit(edited: string): Lab {
    const { folder } = importFixture({ 'k.conf': SERVICE });
    writeFileSync(join(folder, 'k.conf'), edited);
    const lab = readLab(join(folder, 'lab.yaml'));
    return lab.ok ? lab.value : expect.fail(lab.error.map(formatDiagnostic).join('\n'));
  }

  it('changes a weight', () => {
    const lab = importAndEdit(SERVICE.replace('weight 2', 'weight 3'));
    expect([lab.services[0]?.realServers.map(({ weight }) => weight), lab.findings]).toEqual([[3, 1], []]);
  });

  it('adds a node for a new real server, with the routes of the others', () => {
    const lab = importAndEdit(renderVirtualServer('', undefined, ['10.40.0.21', '10.40.0.22', '10.40.0.23']));
    expect(lab.services[0]?.realServers.at(-1)).toMatchObject({ node: 'rs3', address: '10.40.0.23' });
    expect(getNode(lab, 'rs3').routes).toEqual(getNode(lab, 'rs1').routes);
  });

  it('leaves a service inconclusive if its new real server is on no segment', () =>
    expect(listVerdicts(importAndEdit(SERVICE + renderVirtualServer('', '10.40.0.101', ['10.77.0.1'])))).toEqual([
      'inconclusive files.tested tcp 10.40.0.101:80',
    ]));
});

describe('a value in the lab file', () => {
  const FILES = renderPair(
    (p) => renderInstance(p, 'authentication {\nauth_type PASS\nauth_pass Zq7xKw9m\n}') + SERVICE,
  );
  const declareService = (keys: string) => `services:\n  web: { vip: 10.40.0.100, port: 80, ${keys} }`;

  it.each([declareService('scheduler: wrr, reals: { rs1: 2 }'), 'vrrp:\n  FRONT: { id: 40, advert: 1000ms }'])(
    'is accepted if the files have it: %j',
    (text) => expect(importFixture(FILES, append(text)).lab.findings).toEqual([]),
  );

  it.each([
    [declareService('scheduler: lc'), /^services\.web\.scheduler is lc in the lab file, but wrr in .*a\.conf:\d+$/],
    [declareService('reals: { rs1: 5 }'), /^services\.web\.reals\.rs1 is 5 in the lab file, but 2 in/],
    ['vrrp:\n  FRONT: { priorities: { lb2: 90 } }', /lb2 is 90 in the lab file, but 100 in/],
    [
      declareService('health: { interval: 0.5m }'),
      /^services\.web\.health\.interval is 0.5m in the lab file, but 1s in/,
    ],
    ['vrrp:\n  FRONT: { password: other }', /^vrrp\.FRONT\.password differs$/],
  ])('fails files.match if they have another: %j', (text, actual) => {
    const { lab } = importFixture(FILES, append(text));
    expect(lab.findings).toMatchObject([{ actual: expect.stringMatching(actual) }]);
    expect(listVerdicts(lab)).toEqual([expect.stringMatching(/^failed files\.match /)]);
  });

  it.each([
    [declareService('scheduler: wlr'), /lab\.yaml:\d+:\d+ expected one of rr, .*not "wlr"/],
    [declareService('health: { interval: 1000 }'), /lab\.yaml:\d+:\d+ expected a duration .*, not 1000\n/],
    [
      declareService('persistence: { mask: 24 }'),
      /"services\.web\.persistence" is missing "time": expected a duration/,
    ],
    ['vrrp:\n  OTHER: { id: 7 }', /"vrrp\.OTHER" is missing "on"/],
  ])('is an error if it is invalid, or the files do not complete it: %j', (text, message) =>
    expect(tryImportFixture(FILES, append(text))).toMatch(message),
  );

  it('names the service', () =>
    expect(importFixture(FILES, append(declareService('mode: dr'))).lab.services).toMatchObject([{ name: 'web' }]));
});

describe('a service or an instance that the resolver rejects', () => {
  const listReasons = ({ findings = [] }: Lab) => findings.map(({ subject, actual }) => `${subject}: ${actual}`);
  const renderBack = (priority: number) =>
    renderInstance(priority, 'virtual_router_id 41', 'BACK', '10.40.0.101/24') + renderVirtualServer('', '10.40.0.101');

  it.each(['use_vmac\nvirtual_ipaddress_excluded {\nfd00:40::100/64\n}', 'mcast_dst_ip 224.0.0.19'])(
    'takes the services on its VIP with it: %j',
    (lines) => {
      const { lab } = importFixture(renderPair((p) => renderInstance(p, lines) + SERVICE + renderBack(p)));
      expect(listReasons(lab)).toEqual([
        expect.stringMatching(/^tcp 10.40.0.100:80: .*belongs to instance "FRONT"/),
        expect.stringMatching(/^instance FRONT: /),
      ]);
      expect(lab.services).toMatchObject([{ vip: '10.40.0.101' }]);
    },
  );

  it('is named at its line, with the value that exceeds a limit', () => {
    const { lab } = importFixture({ 'k.conf': SERVICE + renderVirtualServer('delay_loop 5000', '10.40.0.101') });
    expect(listReasons(lab)).toEqual([]);
    expect(lab.caveats?.untested?.join()).toMatch(/k\.conf:\d+.*expected a duration .* to 60m, not "5000s"/);
  });

  it('leaves the others to kernel LVS if it alone needed DPVS', () => {
    const nat46 = renderVirtualServer('lb_kind NAT', '10.40.0.101', ['fd00::21']);
    const linkLocal = renderVirtualServer('', 'fe80::102', ['fd00::22']);
    const { lab } = importFixture({ 'k.conf': SERVICE + nat46 + linkLocal });
    expect(listReasons(lab)).toEqual([expect.stringContaining('NAT64'), expect.stringContaining('link-local')]);
    expect(getNode(lab, 'lb1').driver).toBe('ipvs');
  });

  it('leaves nothing behind on the nodes', () => {
    const rejected = renderVirtualServer('', 'fe80::101', ['fd00::22']).replaceAll(
      'connect_timeout 1',
      'connect_port 82',
    );
    const { lab } = importFixture({ 'k.conf': SERVICE + rejected });
    expect(listReasons(lab)).toEqual([expect.stringContaining('link-local')]);
    expect(getNode(lab, 'rs1').serve).toEqual([]);
  });
});

describe('untested', () => {
  const FILES = { 'k.conf': SERVICE + renderVirtualServer('persistence_engine sip', '10.40.0.101') };

  it.each([
    ['', ['inconclusive files.tested tcp 10.40.0.101:80']],
    ['untested: [tcp 10.40.0.101:81]', ['inconclusive files.tested tcp 10.40.0.101:80']],
    ['untested: [tcp 10.40.0.101:80]', []],
  ])('accepts a service only by its name: %j', (text, verdicts) =>
    expect(listVerdicts(importFixture(FILES, append(text)).lab)).toEqual(verdicts),
  );

  it('replaces the script that it names, and the verdict says so', () => {
    const files = { ...renderTrackingPair('/opt/check.sh'), 'check.sh': '#!/bin/sh\ncheck-db\n' };
    const imported = importFixture(files, {
      confs: ['a.conf', 'b.conf'],
      ...append('untested: [script /opt/check.sh]'),
    });
    expect(imported.lab.scripts).toBeUndefined();
    expect(readNodeFile(imported, 'lb1', '/opt/check.sh')).toContain('/run/failing-alive');
    expect(imported.lab.caveats?.untested).toContain('script /opt/check.sh: the lab file lists it as untested');
  });
});

it.each([
  ['/usr/bin/timeout 1.5 /opt/check.sh'],
  ['/usr/bin/timeout --foreground 2s bash /opt/check.sh'],
  ['/usr/bin/sudo -n /opt/check.sh'],
  ["/usr/bin/sh -c '/opt/check.sh || exit 1'"],
])('installs the script of `%s`, and the file that it finds next to itself', (command) => {
  const scripts = { 'check.sh': '#!/bin/sh\n. "$(dirname "$0")/lib.sh"\n', 'lib.sh': 'pidof app\n' };
  const imported = importFixture({ ...renderTrackingPair(command), ...scripts }, { confs: ['a.conf', 'b.conf'] });
  expect(Object.keys(scripts).map((file) => readNodeFile(imported, 'lb2', `/opt/${file}`))).toEqual(
    Object.values(scripts),
  );
  expect(imported.lab.scripts?.map((script) => script.name)).toEqual(['/opt/check.sh', '/opt/check.sh']);
});

it('judges a notify script behind sudo', () => {
  const files = renderPair((p) => renderInstance(p, 'notify_master "/usr/bin/sudo /opt/master.sh"'));
  const { lab } = importFixture({ ...files, 'master.sh': '#!/bin/sh\nif\n' }, { confs: ['a.conf', 'b.conf'] });
  expect(lab.scripts?.[0]).toMatchObject({ role: 'notify', name: '/opt/master.sh' });
});

it('keeps the secrets of the files out of a finding', () => {
  const conf = `$PW=Zq7xKw9m\n${renderInstance(100, 'authentication {\nauth_pass $PW\n}')}${renderVirtualServer('persistence_engine $PW')}`;
  expect(importFixture({ 'k.conf': conf }).lab.findings).toMatchObject([
    { actual: expect.not.stringContaining('Zq7x') },
  ]);
});

describe('a health check that expects a certain page', () => {
  const PAGE = 'all is well\n';
  const renderChecked = (lines: string) =>
    renderInstance(100) +
    renderVirtualServer().replaceAll('TCP_CHECK {', `HTTP_GET {\nurl {\npath /ok.html\n${lines}\n}`);
  const DIGEST = renderChecked(`digest ${createHash('md5').update(PAGE).digest('hex')}`);

  it.each([
    ['status_code 204', { status: 204, content: '' }],
    ['regex "state: (up|ready)"', { status: 200, content: 'state: up\n' }],
  ])('gets one that passes %s', (lines, page) => {
    const { lab } = importFixture({ 'k.conf': renderChecked(lines) });
    expect([lab.services.length, getNode(lab, 'rs2').pages]).toEqual([
      1,
      [{ path: '/ok.html', host: '10.40.0.22', port: 80, ...page }],
    ]);
  });

  it('gets the file next to the configuration that has its digest', () => {
    const { lab } = importFixture({ 'k.conf': DIGEST, 'ok.html': PAGE }, { confs: ['k.conf'] });
    expect([lab.findings, getNode(lab, 'rs1').pages]).toMatchObject([[], [{ content: { base64: btoa(PAGE) } }]]);
  });

  it.each([{}, { 'ok.html': 'another page' }])('gets the digest of a stand-in with the files %j', (pages) => {
    const imported = importFixture({ 'k.conf': DIGEST, ...pages }, { confs: ['k.conf'] });
    const content = getNode(imported.lab, 'rs1').pages?.[0]?.content;
    const digest = createHash('md5').update(String(content)).digest('hex');
    expect(listVerdicts(imported.lab)).toEqual(['inconclusive files.tested digests']);
    for (const director of ['lb1', 'lb2']) expect(readNodeFile(imported, director)).toContain(`digest ${digest}`);
  });

  it('keeps a digest on which the directors disagree', () => {
    const backup = renderChecked(`digest ${'a'.repeat(32)}`).replace('priority 100', 'priority 90');
    const imported = importFixture({ 'a.conf': DIGEST, 'b.conf': backup });
    expect(readNodeFile(imported, 'lb2')).toBe(backup);
  });
});

it('gives the VIP to a sorry server that is a real server of another service', () => {
  const renderService = (vip: number, server: number, sorry: number) =>
    renderVirtualServer(`sorry_server 10.40.0.${sorry} 80`, `10.40.0.${vip}`, [`10.40.0.${server}`]);
  const imported = importFixture({ 'k.conf': renderService(100, 21, 22) + renderService(101, 22, 21) });
  const { lab } = imported;
  expect(lab.services.map(({ sorry }) => sorry?.node)).toEqual(['rs2', 'rs1']);
  expect(JSON.stringify(buildNodeFiles(lab, getNode(lab, 'rs2'), kernels.uml))).toContain('10.40.0.100/32');
  expect(findHazardStep(imported, 'all servers down')?.during).toMatchObject([{ by: ['rs2'] }]);
});

describe('the commands of DPVS', () => {
  const renderCommands = (protocol: string, prompt = '') =>
    [
      'dpip addr add 10.7.0.80/32 dev dpdk0',
      'dpip route add 10.7.0.0/24 dev dpdk0',
      `ipvsadm -A ${protocol} 10.7.0.80:53 -s rr`,
      `ipvsadm -a ${protocol} 10.7.0.80:53 -r 10.7.0.21:53 -b`,
      `ipvsadm --add-laddr -z 10.7.0.200 ${protocol} 10.7.0.80:53 -F dpdk0`,
    ]
      .map((line) => `${prompt}${line}\n`)
      .join('');

  it('run on DPVS without the prompts that they were copied with', () => {
    const { driver, setup } = getNode(importFixture({ 'commands.txt': renderCommands('-t', '$ ') }).lab, 'lb1');
    expect([driver, atob(setup?.base64 ?? '')]).toEqual(['dpvs', expect.stringContaining(renderCommands('-t'))]);
  });

  it.each([
    ['-u', true],
    ['-t', false],
  ])("with %s get DPVS's default uoa_mode, which the verdict lists: %s", (protocol, isListed) => {
    const { lab, guesses } = importFixture({ 'setup.sh': renderCommands(protocol) });
    expect([getNode(lab, 'lb1').uoa === 'opp', guesses.join().includes('uoa_mode opp')]).toEqual([isListed, isListed]);
  });
});

it('tests a DPVS service with mh-port and mh-fallback', () => {
  const service = renderVirtualServer('lb_kind FNAT\nlb_algo mh\nmh-port\nmh-fallback\nladdr_group_name lips');
  const { lab } = importFixture({ 'k.conf': `local_address_group lips {\n10.40.0.200 dpdk0\n}\n${service}` });
  expect([lab.services, lab.findings]).toMatchObject([[{ scheduler: 'mh', hashesPort: true, fallsBack: true }], []]);
});

it('rejects a backup of a node that has no keepalived.conf', () =>
  expect(
    tryImportFixture(
      { 'k.conf': renderInstance(100) },
      { edit: (yaml) => yaml.replace('backup_of: lb1', 'backup_of: client') },
    ),
  ).toContain('expected a director that has `keepalived` or a routing file, not "client"'));

describe('configuration.clean', () => {
  const LINES = ['lvs_id one', 'nb_get_retry 1 # the default', 'nb_get_retry 3', 'priorty 90'];

  /** Evaluates the check after keepalived has rejected these lines of the file. */
  function evaluate(numbers: readonly number[], isStrict = false) {
    const { lab } = importFixture({ 'k.conf': `${LINES.join('\n')}\n${SERVICE}` });
    const warnings = numbers.map((n) => `(Line ${n}) Unknown keyword '${LINES[n - 1]?.split(' ')[0]}'`);
    const log = ['Starting Keepalived v2.3.3', ...warnings, 'Startup complete'];
    const [check] = buildKeepalivedChecks([getNode(lab, 'lb1')], 'web', isStrict);
    return check?.evaluate(
      buildRecording(lab, {
        entries: log.map((text) => logEntry('lb1', `keepalived: Mon Jan  5 10:00:00 2026: ${text}`)),
      }),
    );
  }

  it.each([
    [[], false, 'passed'],
    [[1, 2, 3], false, 'measured'],
    [[1], true, 'failed'],
    [[4], false, 'failed'],
  ])('after warnings about the lines %j, with isStrict %s, is %s', (numbers, isStrict, verdict) =>
    expect(evaluate(numbers, isStrict)?.verdict).toBe(verdict),
  );

  it('puts a statement with an effect first', () =>
    expect(evaluate([1, 4])).toMatchObject({ verdict: 'failed', actual: expect.stringMatching(/priorty.*lvs_id/) }));
});

describe('a backup without the tracker of its master', () => {
  const render = (lines: string) =>
    renderPair((priority) =>
      priority === 150
        ? `vrrp_track_process app {\n  process appd\n}\n${renderInstance(priority, `${lines}\n  track_process {\n    app\n  }`)}`
        : renderInstance(priority, lines),
    );

  const listProcessFaults = (lines: string) =>
    listImportedSteps(importFixture(render(lines))).filter((step) => step.endsWith('/appd'));

  it('is tested as master if it can stay master', () =>
    expect(listProcessFaults('nopreempt')).toEqual(['disable:lb1/appd', 'disable:lb2/appd']));

  it('is accepted if the master preempts', () => expect(listProcessFaults('')).toEqual(['disable:lb1/appd']));
});

it('makes only its own stand-in fail on each master, if the trackers have different names', () => {
  const files = renderTrackingPair('/opt/missing.sh', '', 'nopreempt');
  const fixture = importFixture({ ...files, 'b.conf': files['b.conf']?.replaceAll('alive', 'other') ?? '' });
  expect(listImportedSteps(fixture).filter((step) => step.startsWith('write:'))).toEqual([
    'write:lb1=/run/failing-alive',
    'write:lb2=/run/failing-other',
  ]);
});

it('cuts the master off from its BFD peer, and allows for a handshake that begins again', () => {
  const bfd = 'bfd_instance UPLINK {\n  neighbor_ip 10.40.0.1\n  min_rx 2000\n}\n';
  const fixture = importFixture(renderPair((p) => bfd + renderInstance(p, 'track_bfd {\n    UPLINK\n  }')));
  expect(listImportedSteps(fixture).at(-1)).toMatch(/^partition:lb1\+/);
  expect(fixture.lab.vrrp[0]?.trackerDelayMs).toBe(10_000);
});

it('allows no time for a BFD session that a sync group does not track', () => {
  const bfd = 'bfd_instance UPLINK {\n  neighbor_ip 10.40.0.1\n  min_rx 2000\n}\n';
  const group = 'vrrp_sync_group G {\n  group {\n    FRONT\n  }\n}\n';
  const { lab } = importFixture(renderPair((p) => bfd + group + renderInstance(p)));
  expect(lab.vrrp[0]?.trackerDelayMs).toBeUndefined();
});

describe('directors whose files differ', () => {
  it('fail if only one has an instance', () => {
    const second = renderInstance(100, 'virtual_router_id 41', 'SECOND', '10.40.0.101/24');
    const files = renderPair((p) => renderInstance(p) + (p === 100 ? second : ''));
    expect(listVerdicts(importFixture(files).lab)).toEqual(['failed files.match instance SECOND']);
  });

  it('are tested with the health checks that only the backup has', () => {
    const unchecked = SERVICE.replaceAll(/TCP_CHECK \{[^}]*\}/g, '');
    const fixture = importFixture(renderPair((p) => renderInstance(p) + (p === 150 ? unchecked : SERVICE)));
    expect(listImportedSteps(fixture)).toContain('stop:rs1/responder');
  });

  it('must each notice the loss of a BFD peer that one tracks in its sync group', () => {
    const bfd = 'bfd_instance UP {\n  neighbor_ip 10.40.0.1\n}\n';
    const group = 'vrrp_sync_group G {\n  group {\n    FRONT\n  }\n  track_bfd {\n    UP\n  }\n}\n';
    const files = renderTrackingPair('/usr/bin/pidof appd', '', 'nopreempt');
    const steps = listImportedSteps(importFixture({ ...files, 'a.conf': bfd + group + files['a.conf'] }));
    expect(steps.flatMap((step) => /^partition:(\w+)\+(?!lb)/.exec(step)?.[1] ?? [])).toEqual(['lb1', 'lb2']);
  });

  it('are not made master if another would preempt them', () => {
    const files = {
      ...renderPair((p) => renderInstance(p, p === 150 ? 'nopreempt' : '')),
      'c.conf': renderInstance(50),
    };
    expect(importFixture(files).lab.vrrp[0]?.contenders).toEqual(['lb1', 'lb2']);
  });
});

it('samples one server of each kind first, and then one of each backend', () => {
  const renderBackend = (port: number, check: string) =>
    `listen p${port}\n  bind :${port}\n${[1, 2].map((n) => `  server s${n} 10.40.0.${port}${n}:80 ${check}\n`).join('')}`;
  const proxy = `global\n${renderBackend(2, 'check')}${renderBackend(3, 'check')}${renderBackend(4, '')}${renderBackend(5, 'check')}`;
  const fixture = importFixture({ 'k.conf': renderInstance(150), 'haproxy.cfg': proxy });
  const steps = listImportedSteps({
    lab: observeAsHinted(fixture, { isUnchecked: ({ host }) => /\.4\d$/.test(host) }),
  });
  expect(steps.filter((step) => step.includes(':rs'))).toEqual([
    ...['rs1', 'rs5', 'rs3', 'rs8'].map((node) => `stop:${node}/responder`),
    'kill:rs1',
    'kill:rs5',
    'hang:rs1/responder',
    'hang:rs5/responder',
    'drain:rs8',
    'unhealthy:rs8',
    'stop:rs8/responder',
  ]);
});

describe("a backup's own haproxy.cfg", () => {
  const renderProxy = (lines: string) =>
    `global\n${lines}\nlisten web\n  bind :80\n  server a 10.40.0.21:80 check\n  server b 10.40.0.22:80 check\n`;
  const listServerFaults = (instanceLines: string, backupLines: string) =>
    importFixture({
      ...renderPair((priority) => renderInstance(priority, instanceLines)),
      'a.cfg': renderProxy('  node lb1'),
      'b.cfg': renderProxy(backupLines),
    }).lab.scenario.flatMap((step) =>
      step.kind === 'fault' && step.hazard === 'closed port' && step.faults.some(({ node }) => node === 'rs1')
        ? [step.master ?? [], step.faults.map(({ text }) => text)].flat().join(' ')
        : [],
    );

  it('is not tested again if it differs only in its own name', () =>
    expect(listServerFaults('', '  node lb2')).toEqual(['stop:rs1/responder']));

  it('is not tested again if it differs only in the name of a stand-in certificate', () => {
    const render = (name: string) => renderProxy('').replace(':80\n', `:443 ssl crt /etc/ssl/${name}.pem\n`);
    const fixture = importFixture({
      ...renderPair((p) => renderInstance(p)),
      'a.cfg': render('one'),
      'b.cfg': render('two'),
    });
    const getFiles = (node: string) => ({ [`/etc/ssl/${node === 'lb1' ? 'one' : 'two'}.pem`]: 'pem' }) as const;
    const steps = listImportedSteps({ lab: observeAsHinted(fixture, { getFiles }) });
    expect(steps.filter((step) => step.includes('stop:rs1'))).toEqual(['stop:rs1/responder']);
  });

  it.each([
    ['the other server', '22', '21', ['rs1', 'rs2']],
    ['the same server', '22', '22', undefined],
    ['fewer servers', 'none', '22', undefined],
  ])('that prefers %s has alternate servers only if they are equivalent', (_, spareA, spareB, expected) => {
    const render = (spare: string) => renderProxy('').replace(`.${spare}:80 check`, '$& backup');
    const fixture = importFixture({
      ...renderPair((p) => renderInstance(p)),
      'a.cfg': render(spareA),
      'b.cfg': render(spareB),
    });
    const isUsed = (endpoint: string, node: string) => !endpoint.endsWith(`.${node === 'lb1' ? spareA : spareB}:80`);
    const { blackBoxServices } = observeAsHinted(fixture, { isUsed });
    expect(blackBoxServices?.map(({ alternateServers }) => alternateServers)).toEqual([expected]);
  });

  it('is tested while the preferred master is stopped', () =>
    expect(listServerFaults('', '  node lb2\n  maxconn 50')).toEqual([
      'lb1 stop:rs1/responder',
      'stop:lb1/keepalived stop:rs1/responder',
    ]));

  it('is tested after a handover if preemption is off', () =>
    expect(listServerFaults('nopreempt', '  node lb2\n  maxconn 50')).toEqual([
      'lb1 stop:rs1/responder',
      'lb2 stop:rs1/responder',
    ]));
});

it('lets a backup that is also a backend lose requests, unless only its keepalived stops', () => {
  const unicast = (own: number) => `unicast_src_ip 10.40.0.${own}\n  unicast_peer {\n    10.40.0.${23 - own}\n  }`;
  const proxy = 'global\nlisten web\n  bind :80\n  server a 10.40.0.11:81 check\n  server b 10.40.0.12:81 check\n';
  const { lab } = importFixture({
    ...renderPair((p) => renderInstance(p, unicast(p === 150 ? 11 : 12))),
    'haproxy.cfg': proxy,
  });
  const getBudgetMs = (fault: string) => getPhases(lab, fault).flatMap(planAllowances)[0]?.limit?.ms;
  expect(['stop:lb2/backend', 'stop:lb2/keepalived'].map(getBudgetMs)).toEqual([undefined, 0]);
});

it('tests the sorry server of a service whose health check uses another port', () => {
  const conf = renderVirtualServer('sorry_server 10.40.0.30 80').replaceAll('connect_timeout 1', 'connect_port 8080');
  expect(findHazardStep(importFixture({ 'k.conf': conf }), 'all servers down')?.during).toMatchObject([
    { kind: 'responds', by: ['sorry1'] },
  ]);
});

describe('a backend of a proxy', () => {
  const BACKENDS = 'backend web\n  server a 10.40.0.21:80 check\n  server b 10.40.0.22:80 check\n';
  const importProxy = (frontend: string, backends = BACKENDS, edit = {}) =>
    importFixture(
      {
        ...renderPair((p) => renderInstance(p)),
        'haproxy.cfg': `frontend www\n  mode http\n${frontend}\n  default_backend web\n${backends}`,
      },
      edit,
    );

  it.each(['  bind :80\n  redirect scheme https', '  bind :80\n  use_backend api if { src 10.0.0.0/8 }'])(
    'is inconclusive if no service leads to it: %j',
    (frontend) =>
      expect(
        listVerdicts(
          observeAsHinted(importProxy(frontend, `${BACKENDS}backend api\n  server a 10.40.0.23:80\n`), {
            unreached: 'api',
          }),
        ),
      ).toContain('inconclusive files.tested backend api'),
  );

  it('is inconclusive if a rule leads to it and it has no server', () => {
    const { lab } = importProxy('  bind :80\n  use_backend api if { path_beg /api }', `${BACKENDS}backend api\n`);
    expect(lab.proxies?.[0]?.hints?.backends.map(({ name }) => name)).toEqual(['web', 'api']);
  });

  it.each([
    [
      '10.40.0.31 8080',
      'NAT',
      ['inconclusive files.tested backend web', 'inconclusive files.tested gateway of the servers'],
    ],
    ['10.40.0.11 80', 'DR', []],
  ])('behind the port of a virtual server is reached only as its real server (%s)', (server, mode, expected) => {
    const service = `virtual_server 10.40.0.100 80 {\n lb_algo rr\n lb_kind ${mode}\n protocol TCP\n real_server ${server} {\n }\n}\n`;
    const fixture = importFixture({
      'k.conf': `${renderInstance(150, 'unicast_src_ip 10.40.0.11\n unicast_peer {\n 10.40.0.12\n }')}${service}`,
      'haproxy.cfg': `global\nfrontend www\n  bind 10.40.0.100:80\n  default_backend web\n${BACKENDS}`,
    });
    expect(listVerdicts(observeAsHinted(fixture, {}))).toEqual(expected);
  });

  it('does not hide a listener without one behind the statistics page of `defaults`', () => {
    const { lab } = importProxy('  bind :80', `${BACKENDS}defaults\n  stats enable\nfrontend other\n  bind :81\n`);
    expect(lab.blackBoxServices?.map(({ port }) => port)).toEqual([80, 81]);
  });

  it('does not hide a listener without one on an address that is no VIP', () => {
    const { lab } = importProxy(
      '  bind :80',
      `${BACKENDS}frontend old\n  bind 10.40.0.10:81\n  redirect scheme https\n`,
    );
    expect(listVerdicts(lab)).toEqual(['inconclusive files.tested tcp 10.40.0.10:81']);
  });

  it('is accepted as untested by its name', () => {
    const backends = `${BACKENDS}backend api\n  server a 10.40.0.23:80\n`;
    const frontend = '  bind :80\n  use_backend api if { src 10.0.0.0/8 }';
    const fixture = importProxy(frontend, backends, append('untested: [backend api]'));
    expect(observeAsHinted(fixture, { unreached: 'api' }).findings).toEqual([]);
  });

  it('is distinguished from another on the same host by its port', () => {
    const { lab } = importProxy(
      '  bind :80\n  use_backend api if { path_beg /api }',
      `${BACKENDS}backend api\n  server a 10.40.0.21:9090\n`,
    );
    expect(lab.blackBoxServices?.map(({ response }) => response?.contains)).toEqual([':9090', ':80']);
  });

  it('loses its host if it has no health check', () => {
    const fixture = importProxy('  bind :80', BACKENDS.replaceAll(' check', ''));
    const { scenario } = observeAsHinted(fixture, { isUnchecked: () => true });
    expect(scenario.flatMap((step) => (step.kind === 'fault' ? step.faults[0].text : []))).toContain('kill:rs1');
  });
});

it.each([
  ['', true],
  ['builds: { keepalived: 2.3.3 }\n', false],
])('with %j, a script in /bin gets a real folder: %s', (builds, isAdapted) => {
  const { lab, guesses } = importFixture(renderTrackingPair('/bin/pidof haproxy'), { edit: (yaml) => yaml + builds });
  expect(getNode(lab, 'lb1').preparation?.some((command) => command.includes('mkdir /bin')) ?? false).toBe(isAdapted);
  expect(guesses.join().includes('your keepalived is not 2.3.3')).toBe(isAdapted);
});

it('is inconclusive about an instance whose only peer is a machine without files', () => {
  const lone = renderInstance(100, 'virtual_router_id 41\nunicast_peer {\n10.40.0.9\n}', 'OTHER', '10.40.0.101/24');
  const { lab } = importFixture({ 'a.conf': renderInstance(150) + lone, 'b.conf': renderInstance(100) });
  expect(lab.findings).toMatchObject([
    { subject: 'instance OTHER', verdict: 'inconclusive', actual: expect.stringContaining('its peer 10.40.0.9') },
  ]);
});

it('checks the health check of each real server if they differ', () => {
  const conf = renderVirtualServer('').replace(/TCP_CHECK \{/, 'HTTP_GET {\nurl {\npath /ready\n}');
  const { lab } = importFixture({ 'k.conf': conf });
  const [check] = lab.services.flatMap((service) => buildHealthTrafficChecks(lab, service));
  expect(check).toMatchObject({
    id: 'health.check',
    expected: expect.stringContaining('request /ready from 10.40.0.21:80, and connect to 10.40.0.22:80'),
  });
  expect(check?.evaluate(buildRecording(lab, {}))).toMatchObject({
    verdict: 'failed',
    actual: expect.stringMatching(/expected check to rs1; .* expected check to rs2; no health checks were captured$/),
  });
});
