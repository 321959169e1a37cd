import { describe, expect, it } from 'vitest';
import { getNode, listServices } from '../../../../src/core/model/lookup.ts';
import { buildNodeConfig } from '../../../../src/nodes/provision/build-node-config.ts';
import { formatCaveats } from '../../../../src/report/terminal/caveats.ts';
import { listProbeSeries } from '../../../../src/verify/prediction/probe-series.ts';
import { declareStepChecks } from '../../../../src/verify/steps/plan.ts';
import {
  type ImportedFixture,
  importFixture,
  listImportedSteps,
  tryImportFixture,
} from '../../../support/import-fixtures.ts';
import {
  renderDatabaseDirector,
  renderDmzRouterPair,
  renderInstance,
  renderPair,
  renderRouterPair,
  renderScript,
  renderTrackingPair,
  renderVirtualServer,
  TRACK_SCRIPT,
} from '../../../support/keepalived-configs.ts';

function readCopy({ written }: ImportedFixture, path: string): string | undefined {
  return written.find((file) => file.path === path)?.bytes.toString();
}

const FAULTS = ['reload:lb1/keepalived', 'cut:lb1@lan', 'kill:lb1'];
/** The steps of a pair without virtual servers that precede the tests of its trackers. */
const FIRST_STEPS = ['vrrp', 'contract', ...FAULTS];

it.each([
  ['vrrp_strict', 'global_defs {\n  vrrp_strict\n  vrrp_garp_interval 0\n}\n', 'state MASTER'],
  ['unknown keywords and an extra brace', '}\n', 'nat_mask 255.0.0.0\n  priorty 3'],
  ['auth_hmac', '', 'auth_hmac {\n    key 1 0123456789\n  }'],
  ['auth_type AH', '', 'authentication { // both alike\n    auth_type AH\n    auth_pass x\n  }'],
  ['missing scripts', renderScript('/opt/gone.sh'), `notify /opt/notify.sh\n  ${TRACK_SCRIPT}`],
  ['a host name as an address', '', 'mcast_src_ip node1'],
])('copies a configuration with %s byte for byte, and checks the warnings of keepalived', (_, prefix, lines) => {
  const files = renderPair((priority) => prefix + renderInstance(priority, lines));
  const imported = importFixture(files);
  expect(['lb1', 'lb2'].map((name) => readCopy(imported, `${name}/keepalived.conf`))).toEqual(Object.values(files));
  const checks = imported.lab.scenario.flatMap((step) => declareStepChecks(imported.lab, step));
  expect(checks[0]?.id).toBe('configuration.clean');
});

describe('a tracker is made to fail and to recover', () => {
  it.each([
    ['/usr/bin/killall -0 haproxy', 'svc stop haproxy', []],
    ['/bin/systemctl is-active --quiet haproxy.service', 'svc stop haproxy', ['/bin/systemctl']],
    ['/etc/init.d/haproxy status', 'svc stop haproxy', ['/etc/init.d/haproxy']],
    ['/usr/bin/pgrep -u root haproxy', 'svc stop haproxy', []],
    ['/usr/bin/pidof nginx', 'svc stop nginx', []],
    ['/usr/bin/nc -z 127.0.0.1 5432', 'svc stop port-5432', []],
    ['/opt/gone.sh 80', 'touch /run/failing-alive', ['/opt/gone.sh']],
    ['/bin/ping -c1 192.0.2.1', 'touch /run/failing-alive', []],
    ['bash /opt/gone.sh', 'touch /run/failing-alive', ['/opt/gone.sh']],
    ['redis-cli ping', 'touch /run/failing-alive', ['/usr/local/bin/redis-cli']],
    ["/bin/sh -c '[ -f /etc/keepalived/down ] && exit 1 || exit 0'", 'touch /etc/keepalived/down', []],
  ])('%s by `%s`', (command, fail, executables) => {
    const imported = importFixture(renderTrackingPair(command));
    const recover = fail.replace('stop', 'start').replace('touch', 'rm');
    expect(listImportedSteps(imported)).toEqual([
      ...FIRST_STEPS,
      `lb1: ${fail}`,
      'master lb2',
      'responds',
      `lb1: ${recover}`,
      'master lb1',
      'responds',
    ]);
    expect(Object.keys(imported.lab.nodes[1]?.files ?? {})).toEqual(executables);
  });

  it.each([
    ['/usr/bin/curl -sf http://127.0.0.1/ready', { port: 80, protocol: 'tcp' }],
    ['/usr/bin/curl -k https://localhost:6443/', { port: 6443, protocol: 'tls' }],
  ])('%s gets a listener', (command, served) =>
    expect(importFixture(renderTrackingPair(command)).lab.nodes[1]?.serve).toContainEqual(served),
  );

  it.each(['systemctl stop keepalived', 'kill $(pidof keepalived)'])(
    'keeps a supplied script, and restarts keepalived after `%s`',
    (command) => {
      const script = `#!/bin/sh\npidof haproxy || ${command}\n`;
      const files = { ...renderTrackingPair('/etc/keepalived/check.sh'), 'check.sh': script };
      const imported = importFixture(files, { confs: ['a.conf', 'b.conf'] });
      expect(readCopy(imported, 'lb1/check.sh')).toBe(script);
      expect(listImportedSteps(imported)).toContain(`lb1: svc start haproxy && ${RESTART_KEEPALIVED}`);
    },
  );

  it.each([
    ['vrrp_track_process alive {\n  process /usr/sbin/haproxy\n}\n', 'track_process', 'svc stop haproxy'],
    ['track_file alive {\n  file /run/drain\n}\n', 'track_file', 'echo -254 > /run/drain'],
  ])('%j', (definition, keyword, fail) => {
    const files = renderPair((p) => definition + renderInstance(p, `${keyword} {\n    alive\n  }`));
    expect(listImportedSteps(importFixture(files))).toContain(`lb1: ${fail}`);
  });

  it.each([
    ['pidof haproxy', 'haproxy', '/run/haproxy.ready'],
    ['curl -f http://localhost:8081/', 'port-8081', 'tcp:8081'],
  ])('starts keepalived only once `%s` can find its stand-in', (script, program, condition) => {
    const { lab } = importFixture(renderTrackingPair(script, ''));
    expect(buildNodeConfig(lab, getNode(lab, 'lb1')).programs).toMatchObject({
      [program]: { ready: [condition] },
      keepalived: { after: expect.arrayContaining([program]) },
    });
  });

  it('on each director in turn if either may be master', () =>
    expect(listImportedSteps(importFixture(renderTrackingPair('pidof haproxy', '', 'nopreempt')))).toEqual([
      ...FIRST_STEPS,
      'lb1: svc stop haproxy',
      'master lb2',
      'responds',
      'lb1: svc start haproxy',
      'master lb2',
      'lb2: svc stop haproxy',
      'master lb1',
      'responds',
      'lb2: svc start haproxy',
      'master lb1',
    ]));

  it('and without preemption, the next step waits until keepalived has noticed the recovery', () =>
    expect(importFixture(renderTrackingPair('pidof haproxy', 'interval 15\nrise 2', 'nopreempt')).yaml).toMatch(
      /master: lb1,.* for: 31s/,
    ));

  it('with the arithmetic of its weight', () =>
    expect(importFixture(renderTrackingPair('pidof haproxy', 'weight -5')).yaml).toContain(
      "fails on lb1 (150 − 5 is not below lb2's 100)",
    ));

  it.each([
    ['/usr/bin/test -f /etc/enabled', 'lb1: rm /etc/enabled'],
    ["/bin/sh -c 'pidof httpd || pidof apache2'", 'lb1: svc stop httpd && svc stop apache2'],
    ["/bin/sh -c 'pidof haproxy; pidof stunnel'", 'lb1: svc stop haproxy'],
    ["/bin/sh -c 'pidof haproxy; pidof stunnel'", 'lb1: svc stop stunnel'],
    ["/bin/sh -c 'nc -z localhost 80 && nc -z localhost 443'", 'lb1: svc stop nginx && svc stop port-443'],
    ['/usr/bin/netstat -ltn | grep :5432', 'lb1: svc stop port-5432'],
  ])('%s by `%s`', (command, step) =>
    expect(listImportedSteps(importFixture(renderTrackingPair(command)))).toContain(step),
  );

  it('with the weight that the instance gives to a file', () => {
    const render = (priority: number) =>
      `track_file f {\n  file /run/f\n}\n${renderInstance(priority, 'track_file {\n    f weight -1\n  }')}`;
    expect(listImportedSteps(importFixture(renderPair(render)))).toContain('lb1: echo 254 > /run/f');
  });

  it('on a master that does not track it, so that the lab fails', () => {
    const imported = importFixture({ ...renderTrackingPair('pidof haproxy'), 'a.conf': renderInstance(150) });
    expect(listImportedSteps(imported).slice(0, 7)).toEqual([...FIRST_STEPS, 'lb1: svc stop haproxy', 'master lb2']);
    expect(imported.yaml).toContain('fails on lb1, whose instance does not track it');
  });

  it.each([
    ['a misspelled process', 'pidof haporxy', 'haporxy'],
    ['a process beside a maintenance file', '/usr/bin/test ! -f /etc/down', 'haproxy'],
  ])('for the process of the backup, if the master tracks %s', (_, command, process) => {
    const [typo, other] = [renderTrackingPair(command), renderTrackingPair('pidof haproxy')];
    const [master, backup] = process === 'haproxy' ? [typo, other] : [other, typo];
    const { yaml } = importFixture({ 'a.conf': master['a.conf'] ?? '', 'b.conf': backup['b.conf'] ?? '' });
    expect(yaml).toContain(`${process} fails on lb1, whose instance does not track it`);
  });

  it('on a backup that does not track it, if that backup can stay master', () => {
    const listSteps = (lines: string) =>
      listImportedSteps(
        importFixture({ ...renderTrackingPair('pidof haproxy', '', lines), 'b.conf': renderInstance(100, lines) }),
      ).join(', ');
    expect(listSteps('nopreempt')).toContain('master lb2, lb2: svc stop haproxy, master lb1');
    expect(listSteps('')).not.toContain('lb2: svc stop haproxy');
  });

  it.each([
    ['nc -z localhost 8080', 'port-8081'],
    ['nc -z 127.0.0.1 8081', undefined],
    ['pidof haproxy', undefined],
  ])('for port 8081 of the backup, if the master tracks another port: %s', (command, ignored) => {
    const backup = renderTrackingPair('nc -z localhost 8081')['b.conf'] ?? '';
    const { yaml } = importFixture({ ...renderTrackingPair(command), 'b.conf': backup });
    expect(/([\w-]+) fails on lb1, whose instance does not track it, although lb2 does/.exec(yaml)?.[1]).toBe(ignored);
  });

  it('on the second master of an active-active pair, whose instance tracks nothing', () => {
    const render = (priority: number) =>
      renderScript('pidof haproxy') +
      renderInstance(priority, TRACK_SCRIPT) +
      renderInstance(250 - priority, 'virtual_router_id 41', 'SECOND', '10.40.0.101/24');
    const { yaml } = importFixture(renderPair(render));
    expect(yaml).toMatch(/# guess: SECOND serves the same program as FRONT.*\n.*haproxy fails on lb2, whose instance/);
    expect(yaml).toMatch(/lab\.yaml:\d+ SECOND serves the same program/);
  });

  it.each([
    ['check-db\n', 'it has no #! line'],
    ['#!/bin/bash\r\ncheck-db\r\n', 'it has Windows line endings'],
    ['#!/bin/sh\ndocker ps | grep nginx\n', undefined],
    ['#!/bin/sh\npidof redis-server && redis-cli ping\n', undefined],
    ['#!/bin/bash\ncheck-db || echo down\nexit 0\n', 'it always exits with 0'],
    ['#!/bin/bash\ncheck-db || exit 1\nexit 0\n', undefined],
    ['#!/bin/sh\nif check-db; then\n  echo up\nelse\n  echo down >> /tmp/log\nfi\n', 'it always exits with 0'],
    ['#!/bin/sh\nif check-db; then\n  echo up\nelse\n  false\nfi\n', undefined],
    ['#!/bin/sh\ncurl -s http://localhost:8080/health | grep -q UP\n', undefined],
    ['#!/bin/bash -e\ncheck-db\nexit 0\n', undefined],
    ['#!/bin/sh\nif check-db; then\n  :\nelse\n  echo down | logger -t db\nfi\n', 'it always exits with 0'],
    ['#!/bin/sh\ncheck-db | wc -l\n', 'it always exits with 0'],
    ['#!/bin/sh\ncheck-db || echo down\n', 'it always exits with 0'],
    ['#!/bin/sh\ncheck-db && echo up | logger\n', undefined],
    ['#!/bin/sh\necho ping | check-db\n', undefined],
    ['#!/bin/sh\ncheck-db "up|echo reply"\n', undefined],
  ])('and the script %j is replaced only if it can fail', (script, defect) => {
    const files = { ...renderTrackingPair('/etc/keepalived/check.sh'), 'check.sh': script };
    const imported = importFixture(files, { confs: ['a.conf', 'b.conf'] });
    expect(/cannot fail on lb1: ([\w #!]+)/.exec(imported.yaml)?.[1]).toBe(defect);
    expect(readCopy(imported, 'lb1/check.sh')).toBe(defect && script);
  });

  it('at the path that another distribution has for its program, which the verdict lists', () => {
    const imported = importFixture(renderTrackingPair('/usr/sbin/pidof haproxy'));
    expect(readCopy(imported, 'lb1/stand-ins/setup.sh')).toContain('ln -s /usr/bin/pidof /usr/sbin/pidof');
    expect(imported.yaml).toContain('/usr/sbin/pidof, which Debian does not have, by a link to /usr/bin/pidof');
    expect(importFixture(renderTrackingPair('/usr/bin/pidof haproxy')).yaml).not.toContain('by a link');
  });

  it('with a derived backup that preempts, if state MASTER cancels nopreempt', () =>
    expect(
      readCopy(importFixture({ 'a.conf': renderInstance(100, 'state MASTER\nnopreempt') }), 'lb2/keepalived.conf'),
    ).not.toContain('nopreempt'));

  it('only for its own arguments', () =>
    expect(readCopy(importFixture(renderTrackingPair('/opt/check db')), 'lb1/stand-ins/opt/check')).toContain(
      '[ "$*" != "db" ] || [ ! -e /run/failing-alive ] || exit 1',
    ));

  it('with as many processes as the quorum needs', () => {
    const definition = 'vrrp_track_process web {\n  process httpd\n  quorum 2\n}\n';
    const files = renderPair((p) => definition + renderInstance(p, 'track_process {\n    web\n  }'));
    expect(listImportedSteps(importFixture(files))).toContain('lb1: svc stop httpd && svc stop httpd-2');
  });

  it('or is listed as not tested', () =>
    expect(importFixture(renderTrackingPair('/usr/bin/ping 192.0.2.1')).warnings).toEqual([
      expect.stringMatching(/^a\.conf:\d+ the tracked script "alive": the lab has no stand-in for what it tests/),
    ]));
});

describe('the scenario', () => {
  it('stops each real server, and reaches the sorry server', () =>
    expect(
      listImportedSteps(importFixture({ 'a.conf': renderVirtualServer('quorum 2\n  sorry_server 10.40.0.9 80') })),
    ).toEqual([
      'contract',
      'stop:rs1/nginx',
      'stop:rs2/nginx',
      'reload:lb1/keepalived',
      'rs1: svc stop nginx',
      'responds',
      'rs1: svc start nginx',
      'responds',
    ]));

  it('expects the remaining server to respond without a quorum, if there is no sorry server', () =>
    expect(importFixture({ 'a.conf': renderVirtualServer('quorum 2') }).yaml).toMatch(
      /responds: tcp80, by: \[ rs2 \]/,
    ));

  it('looks for the sorry server on a backup that lacks it', () => {
    const render = (p: number) => renderInstance(p) + renderVirtualServer(p > 100 ? 'sorry_server 10.40.0.9 80' : '');
    expect(listImportedSteps(importFixture(renderPair(render)))).toContain(
      "lb2: ipvsadm -Ln | grep -F '> 10.40.0.9:80 '",
    );
  });

  it.each([
    ['has no health check', /TCP_CHECK \{[^}]*\}/, ''],
    ["has another server's connect_ip", 'connect_timeout', 'connect_ip 10.40.0.22\nconnect_timeout'],
  ])('stops a real server that %s', (_, pattern, replacement) =>
    expect(importFixture({ 'a.conf': renderVirtualServer().replace(pattern, replacement) }).yaml).toContain(
      'stop: rs1',
    ),
  );

  it('reports a notify script that only the master has', () =>
    expect(
      importFixture(renderPair((p) => renderInstance(p, p > 100 ? 'notify_master /opt/n.sh' : ''))).warnings.join(),
    ).toContain('lb2 runs no script when it becomes master'));

  it('cuts the links of each master, and expects only its own notify script to run', () => {
    const render = (priority: number) =>
      renderInstance(priority, 'notify_master /opt/front.sh') +
      renderInstance(250 - priority, 'virtual_router_id 41', 'SECOND', '10.40.0.101/24');
    const imported = importFixture(renderPair(render));
    expect(listImportedSteps(imported).slice(-6)).toEqual([
      ...FAULTS.slice(0, 2),
      'lb2: install -m 666 /dev/null /tmp/notifications',
      'kill:lb1',
      'cut:lb2@lan',
      'kill:lb2',
    ]);
    expect(imported.yaml.match(/front\.sh has run/g)).toHaveLength(1);
  });

  it('states its sample of a large table', () => {
    const servers = Array.from({ length: 9 }, (_, i) => `10.40.0.${i + 1}`);
    expect(importFixture({ 'a.conf': renderVirtualServer('', undefined, servers) }).warnings.join()).toMatch(
      /the failure of 5 of 9 real servers: the sample is rs1 of tcp80, /,
    );
  });

  it('routes through a pair of routers while each side is cut', () => {
    const imported = importFixture(renderRouterPair());
    expect(listImportedSteps(imported).filter((step) => step.startsWith('cut'))).toEqual([
      'cut:lb1@front',
      'cut:lb1@front2',
    ]);
    expect(imported.lab.scenario.at(-2)).toMatchObject({
      during: [{ run: { node: 'client', command: expect.stringContaining('10.41.0.') } }],
    });
  });

  it('routes to every side of routers that have three', () => {
    const { lab } = importFixture(renderDmzRouterPair(['FRONT', 'INSIDE']));
    const during = ['10.41.0.', '10.42.0.'].map((net) => ({ run: { command: expect.stringContaining(net) } }));
    expect(lab.scenario.at(-2)).toMatchObject({ during });
  });

  it('probes every VIP, and puts interfaces with the same VIP on one segment', () => {
    const vips = '10.40.0.100 dev eth0\n    10.41.0.100 dev eth1';
    const { lab } = importFixture(renderPair((p) => renderInstance(p, '', 'FRONT', vips)));
    expect(lab.segments).toHaveLength(2);
    expect(listProbeSeries(lab).map(({ client, service }) => `${client} ${service.vip}`)).toEqual([
      'client 10.40.0.100',
      'client2 10.41.0.100',
    ]);
  });

  it('asks for a VIP that no instance manages', () => {
    const files = renderPair((p) => renderInstance(p) + renderVirtualServer('', '10.40.0.101'));
    expect(importFixture(files).lab.scenario[2]).toMatchObject({ kind: 'arp', address: '10.40.0.101', replies: 1 });
  });

  it('expects a notify script to run', () =>
    expect(
      importFixture(renderPair((p) => renderInstance(p, 'notify_master /opt/n.sh'))).lab.scenario.at(-1),
    ).toMatchObject({
      during: [{ run: { node: 'lb2', title: '/opt/n.sh has run' } }],
    }));

  it.each([
    ['/opt/n.sh', 'echo master\n', 2],
    ['/opt/n.sh', '#!/bin/sh\r\necho master\r\n', 2],
    ['/opt/n.sh', '#!/bin/sh\necho master\n', 0],
    ['"/usr/bin/bash /opt/n.sh"', 'echo master\n', 0],
  ])('tests whether keepalived can execute %s with %j on %i directors', (command, script, count) => {
    const files = { ...renderPair((p) => renderInstance(p, `notify_master ${command}`)), 'n.sh': script };
    const steps = listImportedSteps(importFixture(files, { confs: ['a.conf', 'b.conf'] }));
    expect(steps.filter((step) => step.includes('head -n 1 /opt/n.sh'))).toHaveLength(count);
  });
});

describe('the peer of a single configuration', () => {
  it.each([
    ['', /^(?![\s\S]*state)[\s\S]*priority 140/],
    [
      'unicast_src_ip 10.40.0.11\n  unicast_peer {\n    10.40.0.12\n  }',
      /src_ip 10\.40\.0\.12\s+unicast_peer \{\s+10\.40\.0\.11/,
    ],
    ['unicast_peer {\n    10.40.0.12/24\n  }', /unicast_peer \{\s+10\.40\.0\.13\/24/],
    [TRACK_SCRIPT, /script "pidof haproxy"[\s\S]*priority 146/],
  ])('is derived from it: %j', (lines, expected) => {
    const conf = renderScript('pidof haproxy', 'weight -5') + renderInstance(150, `state MASTER\n  ${lines}`);
    const imported = importFixture({ 'a.conf': conf });
    expect(readCopy(imported, 'lb2/keepalived.conf')).toMatch(expected);
    expect(imported.lab.caveats?.assumed?.join()).toMatch(/lab\.yaml:\d+ lb2 is a backup with the same configuration/);
  });
});

describe('the model follows keepalived', () => {
  it('treats instances with the same VIP as one, even if their IDs differ', () => {
    const files = { 'a.conf': renderInstance(150), 'b.conf': renderInstance(100, 'virtual_router_id 41', 'OTHER') };
    expect(importFixture(files).lab.vrrp.map((v) => v.members.length)).toEqual([2]);
  });

  it('merges two blocks for one service', () => {
    const conf = renderVirtualServer('', undefined, ['10.40.0.21']) + renderVirtualServer('lb_algo lc');
    expect(importFixture({ 'a.conf': conf }).lab.services).toMatchObject([{ scheduler: 'rr', realServers: [{}, {}] }]);
  });

  it('reads vrrp_delay_after_boot, and says which version has it', () => {
    const { lab, warnings } = importFixture({
      'a.conf': `global_defs {\n  vrrp_delay_after_boot 12\n}\n${renderInstance(9)}`,
    });
    expect(lab.vrrp[0]?.startupDelayMs).toBe(12_000);
    expect(warnings.join()).toContain('vrrp_delay_after_boot exists in keepalived 2.4.0 and newer');
  });

  it('needs a value for each environment variable', () => {
    const files = { 'a.conf': renderInstance(1, `priority \${_ENV PRIO}`) };
    expect(tryImportFixture(files)).toMatch(
      /^a\.conf:8:1 the environment variable PRIO has no value; add --env PRIO=VALUE/,
    );
    const { lab } = importFixture(files, { environment: [{ file: undefined, name: 'PRIO', value: '170' }] });
    expect([lab.vrrp[0]?.members[0]?.priority, lab.nodes[1]?.environment]).toEqual([170, ['PRIO=170']]);
  });
});

it('supplies the port and the page that a script has in variables', () => {
  const script = '#!/bin/sh\nPORT=8080\nPAGE="/var/www/html/index.html"\nnc -z localhost $PORT && [ -f "$PAGE" ]\n';
  const result = importFixture(
    { ...renderTrackingPair('/etc/keepalived/check.sh'), 'check.sh': script },
    { confs: ['a.conf', 'b.conf'] },
  );
  expect(result.yaml).toContain('svc stop port-8080');
  expect(readCopy(result, 'lb1/stand-ins/setup.sh')).toContain('> /var/www/html/index.html');
});

it.each([
  ['enable_script_security', true],
  ['enable_script_security\n  script_user root', false],
  ['! enable_script_security', false],
])('with %j, lists the user keepalived_script as a stand-in: %s', (globals, isListed) => {
  const conf = `global_defs {\n  ${globals}\n}\n${renderScript('/usr/bin/pidof haproxy')}${renderInstance(100, TRACK_SCRIPT)}`;
  expect(importFixture({ 'a.conf': conf }).yaml.includes('the user keepalived_script')).toBe(isListed);
});

it('rejects two directors with the same source address, at its line', () =>
  expect(tryImportFixture(renderPair((p) => renderInstance(p, 'unicast_src_ip 10.40.0.11')))).toMatch(
    /^b\.conf:8:1 10\.40\.0\.11 is also the source address of the director in a\.conf/,
  ));

describe('a single real server with a notify_down script', () => {
  it('is the director itself, and its stand-in script must run', () => {
    const result = importFixture({ 'a.conf': renderDatabaseDirector(100, '10.40.0.11') });
    expect(getNode(result.lab, 'lb1').interfaces[0]?.addresses[0]?.address).toBe('10.40.0.11');
    expect(readCopy(result, 'lb2/keepalived.conf')).toContain('real_server 10.40.0.12 3306');
    expect(listImportedSteps(result)).toContain('lb1: grep -F /opt/down.sh /tmp/notifications');
  });

  it('does not count as a test of other statements that run the same script', () => {
    const conf = renderDatabaseDirector(100, '10.40.0.11').replace(
      'notify_down',
      'notify_up /opt/down.sh\nnotify_down',
    );
    const { yaml } = importFixture(
      { 'a.conf': conf, 'down.sh': '#!/bin/sh\npkill keepalived\n' },
      { confs: ['a.conf'] },
    );
    expect(yaml).toContain('the effect of notify_up');
    expect(yaml).not.toContain('the effect of notify_down');
  });

  it('is another machine if both directors forward to it', () =>
    expect(listImportedSteps(importFixture(renderPair((p) => renderDatabaseDirector(p, '10.40.0.21'))))).toContain(
      'stop:rs1/nginx',
    ));
});

it('lets nginx stand in on a tracked port that a director may also serve as a real server', () => {
  const service = renderVirtualServer('', '10.40.0.100', ['10.40.0.11', '10.40.0.12']).replaceAll(' 80 ', ' 8443 ');
  const instance = renderInstance(
    100,
    `unicast_src_ip 10.40.0.11\n  unicast_peer {\n 10.40.0.12\n }\n  ${TRACK_SCRIPT}`,
  );
  const result = importFixture({ 'a.conf': renderScript('/usr/bin/nc -z localhost 8443') + instance + service });
  expect(listImportedSteps(result)).toContain('lb1: svc stop nginx');
  expect(result.yaml).not.toContain('port-8443');
});

it('makes the director a real server if it forwards to another port of the VIP', () => {
  const { lab } = importFixture({ rules: '-A -t 10.9.0.1:80 -s rr\n-a -t 10.9.0.1:80 -r 10.9.0.1:8080 -m\n' });
  expect(lab.services[0]?.realServers).toMatchObject([{ node: 'lb1', port: 8080 }]);
});

it.each([
  ['global_defs {\n  script_user ops\n}\n', /a\.conf:2 the user ops, by/],
  ['track_file f {\n  file /run/f\n}\n', /a\.conf:2 whatever writes \/run\/f, by/],
])('lists the stand-in for %j in the verdict', (prefix, caveat) =>
  expect(importFixture({ 'a.conf': prefix + renderInstance(9) }).lab.caveats?.replaced?.join()).toMatch(caveat),
);

it('creates the users and host names of a configuration', () => {
  const conf = `global_defs {\n  script_user ops staff\n  smtp_server mail.example.org\n}\n${renderInstance(9)}`;
  expect(readCopy(importFixture({ 'a.conf': conf }), 'lb1/stand-ins/setup.sh')).toMatch(
    /groupadd staff\n.*useradd -g staff ops\n.*127\.0\.0\.1 mail\.example\.org/,
  );
});

it('lists what was assumed, replaced and not tested, each with its location', () => {
  const service = renderVirtualServer('lb_kind NAT\n  hysteresis 1\n  quorum_up /opt/up.sh');
  const { lab } = importFixture({ 'a.conf': renderInstance(100) + service });
  expect(formatCaveats('x', lab.caveats).join('\n')).toMatch(
    /Assumed in x:[\s\S]*lab\.yaml:\d+ rs1's default gateway is 10\.40\.0\.100[\s\S]*Replaced by a stand-in in x:\n.*a\.conf:17 \/opt\/up\.sh[\s\S]*Not tested in x:\n.*a\.conf:16 hysteresis/,
  );
});

it.each([
  ['checkinterval=3\nvirtual=10.0.0.1:80\n\treal=10.0.0.2:80 gate\n', 'an ldirectord.cf'],
  ['global\n  daemon\nfrontend web\n  bind :80\n', 'an HAProxy configuration'],
  ['events {}\nhttp {\n  server { listen 80; }\n}\n', 'an nginx configuration'],
  ['vrrp_instance V {\n  priority <%= @priority %>\n}\n', 'an ERB template'],
  ['vrrp_instance V {\n  priority {{ priority }}\n}\n', 'a template'],
])('names the format of %j in one sentence', (text, format) =>
  expect(String(tryImportFixture({ file: text })).match(/^file.*/gm)).toEqual([
    expect.stringContaining(`this is ${format}`),
  ]),
);

it('tests the failover on another port than that of a service that is not tested', () => {
  const conf = renderInstance(100) + renderVirtualServer('persistence_engine sip');
  const imported = importFixture({ 'a.conf': conf });
  expect(listServices(imported.lab).map(({ port }) => port)).toEqual([81]);
  expect(listImportedSteps(imported)).toEqual(FIRST_STEPS);
  expect(imported.lab.untestedServices).toEqual(['tcp 10.40.0.100:80']);
});

it('starts keepalived once the stand-in that it tracks is listening', () => {
  const { lab } = importFixture(renderTrackingPair('/usr/bin/nc -z localhost 80'));
  const programs = Object.entries(buildNodeConfig(lab, getNode(lab, 'lb1')).programs);
  expect(programs.map(([name, { after }]) => [name, after])).toEqual([
    ['nginx', []],
    ['keepalived', ['nginx']],
  ]);
});

it.each([
  ['only VRRP', '', []],
  ['a service that is not tested', renderVirtualServer('persistence_engine sip'), ['ip_vs']],
])('a director with %s loads only the modules that it needs', (_, service, modules) => {
  const { lab } = importFixture({ 'a.conf': renderInstance(100) + service });
  const keepalived = { path: 'a.conf', base64: btoa(renderInstance(100) + service), mode: 0o644 };
  expect(buildNodeConfig(lab, { ...getNode(lab, 'lb1'), keepalived }).modules.map(({ name }) => name)).toEqual(modules);
});

it('rejects a pair that has one VIP on different interfaces', () => {
  const files = renderPair((p) =>
    renderInstance(p, '', 'FRONT', `10.40.0.100/24\n    10.41.0.100/24 dev ${p === 150 ? 'eth1' : 'eth0'}`),
  );
  expect(tryImportFixture(files)).toMatch(/a\.conf:1.* eth0 of lb1 would share a link with another of its interfaces/);
});

it('reports a different auth_type, not a different password', () => {
  const render = (type: string) => `authentication {\n    auth_type ${type}\n    auth_pass sesame\n  }`;
  const { warnings } = importFixture(renderPair((p) => renderInstance(p, render(p === 150 ? 'AH' : 'PASS'))));
  expect(warnings.filter((text) => text.includes('differs'))).toEqual([expect.stringContaining('(AH and PASS)')]);
});

it('keeps one-packet scheduling on a NAT service, although no reply can return', () => {
  const rules = '-A -u 10.0.0.1:53 -s rr -o\n-a -u 10.0.0.1:53 -r 10.1.0.11:53 -m\n';
  expect(importFixture({ rules }).lab.services).toMatchObject([{ mode: 'nat', ops: true }]);
});
