import { join } from 'node:path';
import { expect, it } from 'vitest';
import { type Edit, editFiles, readChangeFixture, writeVersion } from '../../support/change.ts';
import { ONE_AT_A_TIME, runLab, runLabOk } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';
import type { Files } from '../../support/own-files.ts';

const folder = setUpLabSuite('change', (lab) => lab.startsWith('change-'));

const LVS = readChangeFixture('lvs');
const NGINX = readChangeFixture('nginx');
const PROXY = {
  'haproxy.cfg': readChangeFixture('haproxy')['haproxy.cfg'] ?? '',
  'lab.yaml': `lab: change-proxy
segments: { lan: 10.0.0.0/24 }
nodes:
  client: { kind: client, lan: 10.0.0.48 }
  lb1: { kind: director, lan: 10.0.0.11, haproxy: ./haproxy.cfg }
scenario: [{ contract: port80 }]
`,
};
const SAVED_STATE = editFiles(
  PROXY,
  ['maxconn 1000', 'server-state-file /run/state\n    stats socket /run/admin level admin'],
  ['option forwardfor', 'load-server-state-from-file global'],
);
const NO_CHECKS: Edit = [/ +TCP_CHECK \{[^}]*\}\n/g, ''];
const UNCHECKED = editFiles(LVS, NO_CHECKS);
const SYNCED = editFiles(UNCHECKED, [/^/, 'global_defs {\n    lvs_sync_daemon eth0 VI id 1\n}\n']);
const NO_ROUTE: readonly Edit[] = [
  [/ +use_backend.*\n/, ''],
  [/backend api[\s\S]*/, ''],
];
/** Its only real server has weight 0. */
const DEAD_SERVICE: Edit = [
  /$/,
  'virtual_server 10.0.0.100 81 {\n lb_algo wrr\n lb_kind DR\n protocol TCP\n real_server 10.0.0.21 81 {\n  weight 0\n }\n}\n',
];

interface Change {
  readonly files: Files;
  readonly edits: readonly Edit[];
  readonly options?: readonly string[];
  readonly code: number;
  readonly output: readonly RegExp[];
}

const CHANGES: Readonly<Record<string, Change>> = {
  'a comment has no effect': {
    files: LVS,
    edits: [[/^/, '# The shop\n']],
    code: 0,
    output: [/no statement has changed/, /no difference in behaviour was seen/],
  },
  'a new server in front of the others passes, although its rollback closes connections': {
    files: UNCHECKED,
    edits: [['    real_server', '    real_server 10.0.0.20 80 {\n        weight 1\n    }\n$&']],
    code: 0,
    output: [/\+ real server 10.0.0.20:80/, /your machines have a server at 10.0.0.20:80/],
  },
  'a removed server breaks its connections': {
    files: UNCHECKED,
    edits: [[/ +real_server[^}]*\}\n/, '']],
    code: 1,
    output: [/FAIL update lb1: reload keepalived\n.*open connection: /],
  },
  'lost health checks fail, although an old failure blocks the faults at first': {
    files: editFiles(LVS, DEAD_SERVICE),
    edits: [NO_CHECKS],
    code: 1,
    output: [/rs1 is stopped: [\d.]+ m?s → no recovery/],
  },
  'lost persistence fails': {
    files: editFiles(UNCHECKED, ['lb_kind', 'persistence_timeout 60\n    $&']),
    edits: [[/persistence_timeout 60\n +/, '']],
    code: 1,
    output: [/FAIL 10.0.0.100:80: a client address no longer stays on one server/],
  },
  'another router ID makes two masters': {
    files: UNCHECKED,
    edits: [['id 51', 'id 52']],
    code: 1,
    output: [/lb1 and lb2 both have 10.0.0.100/],
  },
  'a lost sync daemon fails': {
    files: SYNCED,
    edits: [[/ +lvs_sync_daemon.*\n/, '']],
    code: 1,
    output: [/FAIL lb1 is killed: .*open connections now break/],
  },
  'another sync ID loses connections between the versions': {
    files: SYNCED,
    edits: [['VI id 1', 'VI id 2']],
    code: 1,
    output: [/FAIL kill lb1 while it has the old version\n.*0 of \d+ open connections survived/],
  },
  'a connection limit needs a restart': {
    files: UNCHECKED,
    edits: [['weight 1', 'weight 1\n        uthreshold 100000']],
    code: 1,
    output: [/a restart is needed: after the reload, real server 10.0.0.21:80 .* lacks limit 100000/],
  },
  'another interface leaves the rollout untested': {
    files: UNCHECKED,
    edits: [['eth0', 'ens3']],
    code: 3,
    output: [/lb1 had eth0 .*, and now has ens3/],
  },
  'a rollout without a common service is inconclusive': {
    files: NGINX,
    edits: [['listen 80', 'listen 81']],
    options: ['--accept', '192.0.2.10:80'],
    code: 3,
    output: [/no traffic was sent, because no service works in both versions/],
  },
  'invalid old files give a plain test': {
    files: editFiles(PROXY, ['nodes:', 'knots:']),
    edits: [['knots:', 'nodes:']],
    code: 0,
    output: [/are invalid, so this is a plain test/, /pass \[1\/1\] port80/],
  },
  'a route that falls to the default backend fails': {
    files: PROXY,
    edits: NO_ROUTE,
    code: 1,
    output: [/FAIL 10.0.0.11:80 \/api.*\n +see .*haproxy.cfg:14.*\n.*--accept \/api\n/],
  },
  'an accepted route passes, and a lost header is shown': {
    files: PROXY,
    edits: [...NO_ROUTE, ['option forwardfor', '']],
    options: ['--accept', '/api'],
    code: 0,
    output: [/accepted 10.0.0.11:80 \/api/, /no longer has "x-forwarded-for"\n +see .*haproxy.cfg:6 /],
  },
  'the diagnosis finds the wrong line among harmless ones': {
    files: editFiles(PROXY, ...NO_ROUTE),
    edits: [
      ['maxconn 1000', 'maxconn 2000'],
      ['option forwardfor', ''],
      [/ +default_backend.*\n/, ''],
    ],
    code: 1,
    output: [/Diagnosis: On lb1, \S*haproxy.cfg lacks `default_backend web`[^`]*\n +node/, /confirmed: /],
  },
  'a saved server state keeps the old port': {
    files: SAVED_STATE,
    edits: [[/:8080/g, ':8081']],
    code: 1,
    output: [/saved state.*server 10.0.0.21:8081 of backend web is missing/],
  },
  'each difference has its own line': {
    files: NGINX,
    edits: [
      ['http://web;', 'http://web/;'],
      ['    }', '        server 10.0.0.23:8080 fail_timeout=1s;\n$&'],
    ],
    code: 0,
    output: [
      /"GET \/ HTTP\/1.0" instead of "GET \/shop\/ .*\n +see \S*nginx.conf:12\n/,
      /clients move to another server\n +see \S*nginx.conf:7\n/,
    ],
  },
  'lost bodies, query strings and upgrades fail': {
    files: editFiles(NGINX, ['proxy_pass', 'proxy_set_header Upgrade $http_upgrade;\n$&']),
    edits: [
      ['http://web;', 'http://web$uri;'],
      [/proxy_set_header Upgrade.*/, 'client_max_body_size 1;'],
    ],
    code: 1,
    output: [/FAIL .* POST request/, /FAIL .* query string/, /FAIL .* Upgrade header/],
  },
  'nginx refuses to narrow a listener': {
    files: NGINX,
    edits: [['listen 80', 'listen 192.0.2.10:80']],
    code: 1,
    output: [/nginx on lb1 needs a restart: .*Address already in use/],
  },
  'FRR reloads without a loss': {
    files: readChangeFixture('frr'),
    edits: [['set metric 0', 'set metric 5']],
    code: 0,
    output: [/pass update lb1: reload frr \(0 of/],
  },
  'another version restarts the node': {
    files: PROXY,
    edits: [['segments:', "builds: { haproxy: '2.6' }\n$&"]],
    options: ['--accept', 'rollout'],
    code: 0,
    output: [/haproxy: 3.0.*, now 2.6/, /update lb1: reboot, because its software has changed/],
  },
};

it.each(Object.entries(CHANGES))(
  '%s',
  { timeout: 300_000 },
  async (title, { files, edits, options = [], code, output }) => {
    const name = `change-${Object.keys(CHANGES).indexOf(title)}`;
    const old = join(folder, name, 'old');
    writeVersion(old, files);
    const paths = writeVersion(join(folder, name, 'new'), editFiles(files, ...edits));
    const result = await runLab(['test', ...paths, '--since', old, '--name', name, ...ONE_AT_A_TIME, ...options]);
    const text = result.stderr + result.stdout;
    for (const pattern of output) expect(text).toMatch(pattern);
    expect(result.code, text).toBe(code);
  },
);

it('`lab up` notices that a saved server state overrides an edit', async ({ onTestFinished }) => {
  const files = editFiles(
    SAVED_STATE,
    ['scenario:', '  rs: { kind: realserver, lan: 10.0.0.21, serve: [8080/tcp, 8081/tcp] }\n$&'],
    [/.*10.0.0.22.*\n/g, ''],
  );
  const up = (version: Files) => runLabOk(['up', ...writeVersion(join(folder, 'up'), version)]);
  const exec = (node: string, command: string) => runLabOk(['exec', 'change-proxy', node, '--', 'sh', '-c', command]);
  onTestFinished(async () => void (await runLab(['down', 'change-proxy'])));
  await up(files);
  await exec('lb1', 'echo show servers state | nc -NU /run/admin > /run/state');
  const { stderr } = await up(editFiles(files, [':8080', ':8081']));
  expect(stderr).toContain('server 10.0.0.21:8081 of backend web is missing');
  expect((await exec('client', 'curl -s 10.0.0.11')).stdout).toContain('10.0.0.21:8081');
});
