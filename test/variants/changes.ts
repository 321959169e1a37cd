/** Edits of the user's files, tested with `--since`. */
import { join } from 'node:path';
import {
  type Edit,
  editFiles,
  INCLUDING_HAPROXY,
  INCLUDING_KEEPALIVED,
  PROXY,
  readChangeFixture,
  SAVED_STATE,
  writeVersion,
} from '../support/change.ts';
import type { Files } from '../support/own-files.ts';
import { expectOutput, type Variant, type WarningSite } from '../support/variant.ts';

const LVS = readChangeFixture('lvs');
const NGINX = readChangeFixture('nginx');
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

const WITH_SORRY_SERVER = editFiles(LVS, ['protocol TCP', '$&\n    sorry_server 10.0.0.29 80']);
const NEW_TIMEOUT: Edit = [/connect_timeout 1/g, 'connect_timeout 2'];
/** Its script waits for a hung server until keepalived ends it, after one interval. */
const TRACKING = editFiles(
  UNCHECKED,
  [/^/, 'vrrp_script app {\n    script "/usr/bin/curl -sf http://127.0.0.1:8080/"\n    interval 5\n}\n'],
  [/^/, 'global_defs {\n    script_user root\n    enable_script_security\n}\n'],
  ['advert_int 1', '$&\n    track_script {\n        app\n    }'],
);
const NEW_SCRIPT: Edit = ['curl -sf', 'curl -sSf'];

const SERVER_SITES: readonly WarningSite[] = [
  { warning: 'revived-server', step: 'is down', check: 'rollout.degraded' },
  { warning: 'stranded-sorry-server', step: 'sorry server', check: 'rollout.degraded' },
];
const TRACKER_SITES: readonly WarningSite[] = [
  { warning: 'trusted-tracker', step: 'hangs', check: 'rollout.degraded' },
];

const ROLLOUT = /✓ update lb1: reload .*\n.*✓ compare.*\n.*✓ roll back lb1.*\n.*✓ compare/;

/** Adds a lab file whose only director has the first file. */
function withLabFile(files: Files): Files {
  const [mainFile = ''] = Object.keys(files);
  const program = mainFile.replace(/\..*/, '');
  const nodes = {
    client: { kind: 'client', lan: '10.0.0.48' },
    lb1: { kind: 'director', lan: '10.0.0.11', [program]: `./${mainFile}` },
  };
  return { ...files, 'lab.yaml': JSON.stringify({ lab: 'including', segments: { lan: '10.0.0.0/24' }, nodes }) };
}

interface Change extends Pick<Variant, 'live' | 'warnings' | 'cures'> {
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
    output: [/✗ update lb1: reload keepalived\n.*open connection: /],
  },
  'lost health checks fail, although an old failure blocks the faults at first': {
    files: editFiles(LVS, DEAD_SERVICE),
    edits: [NO_CHECKS],
    options: ['--grep', 'forwards|rs1 is stopped|rollout'],
    code: 1,
    output: [/10.0.0.21 closes its port: [\d.]+ m?s → no recovery/],
  },
  'no fault is tested if no service works in either version': {
    files: editFiles(UNCHECKED, [/weight 1/g, 'weight 0']),
    edits: [['advert_int 1', 'advert_int 2']],
    options: ['--grep', 'correctly|lb1 is killed'],
    code: 3,
    output: [/because no service works without one/],
  },
  'lost persistence fails': {
    files: editFiles(UNCHECKED, ['lb_kind', 'persistence_timeout 60\n    $&']),
    edits: [[/persistence_timeout 60\n +/, '']],
    code: 1,
    output: [/✗ 10.0.0.100:80: a client address no longer stays on one server/],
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
    output: [/✗ lb1 loses power: .*open connections now break/],
  },
  'another sync ID loses connections between the versions': {
    files: SYNCED,
    edits: [['VI id 1', 'VI id 2']],
    code: 1,
    output: [/✗ kill lb1 while it has the old version\n.*0 of \d+ open connections survived/],
  },
  'a connection limit needs a restart': {
    files: UNCHECKED,
    edits: [['weight 1', 'weight 1\n        uthreshold 100000']],
    code: 1,
    output: [/a restart is needed: after the reload, real server 10.0.0.21:80 .* lacks limit 100000/],
  },
  'a new timeout revives a dead server, and strands the sorry server': {
    files: WITH_SORRY_SERVER,
    edits: [NEW_TIMEOUT],
    options: ['--grep', 'rollout'],
    warnings: SERVER_SITES,
    code: 0,
    output: [
      /! update lb1 while 10.0.0.21 is down\n.*which changes `connect_timeout`.*set `alpha`/,
      /! update lb1 while the sorry server .*\n +a restart applies the change, and a reload does not/,
      /2 warnings about the rollout/,
    ],
  },
  'with alpha, a new timeout leaves a dead server out': {
    files: WITH_SORRY_SERVER,
    edits: [NEW_TIMEOUT, ['protocol TCP', '$&\n    alpha']],
    options: ['--grep', 'rollout'],
    cures: SERVER_SITES,
    code: 0,
    output: [/✓ update lb1 while 10.0.0.21 is down\n +✓ update lb1 while the sorry server/],
  },
  'an edited script lets a broken director take the VIP, which fails with --strict': {
    files: TRACKING,
    edits: [NEW_SCRIPT],
    options: ['--grep', 'rollout', '--strict'],
    warnings: TRACKER_SITES,
    code: 1,
    output: [/✗ update lb1 after .* hangs\n +lb1 became master of VI; this reload, which changes `script`/],
  },
  'with a timeout, an edited script fails in time': {
    files: TRACKING,
    edits: [NEW_SCRIPT, ['interval 5', '$&\n    timeout 1']],
    options: ['--grep', 'rollout', '--strict'],
    cures: TRACKER_SITES,
    code: 0,
    output: [/✓ update lb1 after .* hangs/],
  },
  'another interface leaves the rollout untested': {
    files: UNCHECKED,
    edits: [['eth0', 'ens3']],
    code: 3,
    output: [/lb1 had eth0 .*, and now has ens3/],
  },
  'a rollout without a common service is inconclusive': {
    files: PROXY,
    edits: [
      ['bind :80', 'bind :81'],
      ['port80', 'port81'],
    ],
    options: ['--accept', '10.0.0.11:80', '--grep', 'rollout'],
    code: 3,
    output: [/no traffic was sent, because no service works in both versions/],
  },
  'invalid old files give a plain test': {
    files: editFiles(PROXY, ['nodes:', 'knots:']),
    edits: [['knots:', 'nodes:']],
    code: 0,
    output: [/are invalid, so this is a plain test/, /^ {2}passed service\.responds port80/m],
  },
  'a route that falls to the default backend fails': {
    files: PROXY,
    edits: NO_ROUTE,
    code: 1,
    output: [/✗ 10.0.0.11:80 \/api.*\n +see .*haproxy.cfg:14.*\n.*--accept \/api\n/],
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
    output: [/error: on lb1, \S*haproxy.cfg lacks `default_backend web`[^`]*\n +fix: /, /tried in the lab: /],
  },
  'a saved server state keeps the old port': {
    live: true,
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
    options: ['--grep', 'rollout'],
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
    options: ['--grep', 'rollout'],
    code: 1,
    output: [/✗ .* POST request/, /✗ .* query string/, /✗ .* Upgrade header/],
  },
  'nginx refuses to narrow a listener': {
    files: NGINX,
    edits: [['listen 80', 'listen 192.0.2.10:80']],
    options: ['--grep', 'rollout'],
    code: 1,
    output: [/nginx on lb1 needs a restart: .*Address already in use/],
  },
  'FRR reloads without a loss': {
    files: readChangeFixture('frr'),
    edits: [['set metric 0', 'set metric 5']],
    code: 0,
    output: [/✓ update lb1: reload frr \(0 of/],
  },
  'FRR withdraws a route at every reload, if the file spells a line differently': {
    files: editFiles(
      readChangeFixture('frr'),
      [/ +neighbor .* route-map .*\n/, ''],
      ['address-family ipv4 unicast', 'no bgp ebgp-requires-policy\n address-family ipv4'],
    ),
    edits: [[/ neighbor (\S+) timers/, ' neighbor $1 description router\n$&']],
    code: 1,
    output: [
      /as a next hop for \S+ at a reload of the unchanged file/,
      /removes and adds `address-family ipv4` .* `address-family ipv4 unicast`/,
    ],
  },
  "a reload does not apply BGP's timers": {
    files: readChangeFixture('frr'),
    edits: [[/timers \d+ \d+/, 'timers 2 6']],
    options: ['--grep', 'rollout'],
    code: 1,
    output: [/the reload does not apply the timers until the session is reset/, /^(?![\s\S]*update gw)/],
  },
  'another version restarts the node': {
    live: true,
    files: PROXY,
    edits: [['segments:', "builds: { haproxy: '2.6' }\n$&"]],
    options: ['--accept', 'rollout'],
    code: 0,
    output: [/haproxy: 3.0.*, now 2.6/, /update lb1: reboot, because its software has changed/],
  },
  'a rollout applies a file that keepalived includes': {
    files: withLabFile(INCLUDING_KEEPALIVED),
    edits: [['weight 1', 'weight 3']],
    code: 0,
    output: [/real server .*weight 3/, ROLLOUT],
  },
  'a rollout applies a map of HAProxy': {
    files: withLabFile(INCLUDING_HAPROXY),
    edits: [['before', 'after']],
    code: 0,
    output: [/the response has "x-site/, ROLLOUT],
  },
};

export const CHANGE_VARIANTS = Object.entries(CHANGES).map(
  ([title, { files, edits, options = [], code, output, ...rest }]): Variant => ({
    title,
    ...rest,
    write(folder) {
      writeVersion(join(folder, 'old'), files);
      const paths = writeVersion(join(folder, 'new'), editFiles(files, ...edits));
      return [...paths, '--since', join(folder, 'old'), ...options];
    },
    verify: expectOutput(code, ...output),
  }),
);
