/** The default scenario: what the files promise, and what they leave unprotected. */
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { renderInstance, renderPair, renderVirtualServer } from '../support/keepalived-configs.ts';
import { type Files, HAPROXY_CFG, importOwnFiles, writeOwnFiles } from '../support/own-files.ts';
import type { Variant, WarningSite } from '../support/variant.ts';
import { withCure, withWarning } from '../support/warning-pairs.ts';

interface Case extends Pick<Variant, 'title' | 'fails'> {
  readonly files: Files;
  /** A pattern for the steps to run. */
  readonly steps: string;
  readonly accept?: string;
  readonly flags?: readonly string[];
  readonly code: number;
  readonly output: RegExp;
  /** Makes the variant one half of a warning's pair. */
  readonly extend?: (variant: Variant) => Variant;
}

const ACCEPTED: WarningSite = { warning: 'accepted', step: 'port 80 of rs1 is closed', check: 'fault.impact' };
const STALE_ADDRESS: WarningSite = { warning: 'stale-address', step: 'keepalived on lb1 hangs', check: 'vip.unique' };
const QUORUM_DOWN: WarningSite = {
  warning: 'failed-quorum-down',
  step: 'cut off from its servers',
  check: 'fault.impact',
};
const BACKUP_SERVER: WarningSite = {
  warning: 'failed-backup-server',
  step: 'on rs2 is stopped$',
  check: 'fault.impact',
};

const SERVICE = renderVirtualServer();
const CHECKS_SSH = { 'a.conf': SERVICE.replaceAll('connect_timeout 1', 'connect_port 22') };

function renderSyncPair(backupId: number): Files {
  const renderDaemon = (id: number) => `global_defs {\n  lvs_sync_daemon eth0 inst FRONT id ${id}\n}\n`;
  return renderPair((priority) => renderDaemon(priority > 100 ? 1 : backupId) + renderInstance(priority) + SERVICE);
}

/** A script gives the master a second address. */
function renderScriptedPair(stopDelaySeconds: number): Files {
  const hooks = 'notify_master "/opt/address.sh add 0"\n  notify_backup "/opt/address.sh del 0"';
  const stop = `notify_stop "/opt/address.sh del ${stopDelaySeconds}"`;
  return {
    ...renderPair((priority) => renderInstance(priority, `${hooks}\n  ${stop}`) + SERVICE),
    'address.sh': '#!/bin/sh\nsleep "$2"\nip address "$1" 10.40.0.99/32 dev eth0 || true\n',
  };
}

function renderCookieProxy(line: string): Files {
  const servers = `${HAPROXY_CFG}  server b 10.40.0.22:80 check\n`.replaceAll(
    /server (\w) .*/g,
    '$& inter 500 cookie $1',
  );
  return { 'haproxy.cfg': `${servers}  cookie SRV insert\n  ${line}\n` };
}

/** A director that loses its quorum writes 1 to a file, which lowers its priority by `weight`. */
function renderYieldingPair(weight: number): Files {
  const tracker = `track_file quorum {\n  file /run/quorum\n  weight -${weight}\n  init_file 0 overwrite\n}\n`;
  const service = renderVirtualServer('quorum_up "/opt/quorum.sh 0"\n  quorum_down "/opt/quorum.sh 1"');
  return {
    ...renderPair((priority) => tracker + renderInstance(priority, 'track_file {\n    quorum\n  }') + service),
    'quorum.sh': '#!/bin/sh\necho "$1" > /run/quorum\n',
  };
}

function renderBackupProxy(options: string): Files {
  const servers = `  server b 10.40.0.22:80 check\n  server spare 10.40.0.23:80 check backup ${options}\n`;
  return { 'haproxy.cfg': (HAPROXY_CFG + servers).replaceAll(':80 check', '$& inter 500') };
}

/** A persistent service whose failed servers keep weight 0. Its script sets a sysctl if `condition` succeeds. */
function renderInhibitingDirector(condition: string): Files {
  const service = renderVirtualServer('persistence_timeout 600\n  inhibit_on_failure');
  return {
    'a.conf': `global_defs {\n  startup_script /opt/tune.sh\n}\n${service}`,
    'tune.sh': `#!/bin/sh\nif ${condition}; then sysctl -w net.ipv4.vs.expire_quiescent_template=1; fi\n`,
  };
}

const SPARE_BACKEND_CFG = `defaults
  mode http
  timeout connect 1s
  timeout client 1m
  timeout server 1m
frontend www
  bind :80
  acl dead nbsrv(app) lt 1
  use_backend spare if dead
  default_backend app
backend app
  server a 10.40.0.21:80 check inter 500
backend spare
  server b 10.40.0.22:80 check inter 500
`;

const CASES: readonly Case[] = [
  {
    title: 'a check of another port misses a closed service port',
    files: CHECKS_SSH,
    steps: 'port 80 of rs1 is closed',
    code: 1,
    output: /^failed health\.removed tcp80: lb1: weight 1/m,
  },
  {
    title: 'an accepted fault is still shown',
    files: CHECKS_SSH,
    steps: 'port 80 of rs1 is closed',
    accept: 'closed port',
    flags: ['--strict'],
    code: 0,
    output: /^warning fault\.impact tcp80: .*still sends connections to rs1.*the lab file accepts this/m,
    extend: (variant) => withWarning(variant, ACCEPTED),
  },
  {
    title: 'a UDP check misses a server that is off',
    files: { 'a.conf': renderVirtualServer('protocol UDP').replaceAll('TCP_CHECK', 'UDP_CHECK') },
    steps: 'rs1 is killed',
    code: 1,
    output: /^failed fault\.impact udp80: .*still sends connections to rs1/m,
  },
  {
    title: 'nginx without retries loses a request after each fail_timeout',
    files: {
      'nginx.conf': `events {}
http {
  upstream app { server 10.40.0.21; server 10.40.0.22; }
  server { listen 80; location / { proxy_pass http://app; proxy_next_upstream http_503; } }
}
`,
    },
    steps: 'when responder on rs1 is stopped',
    code: 1,
    output: /^failed service\.available .*status 502/m,
  },
  {
    title: 'the clients of a failed server move despite their cookie',
    files: renderCookieProxy(''),
    steps: 'rs1 is killed',
    code: 0,
    output: /^passed fault\.sticky/m,
  },
  {
    title: 'force-persist keeps clients on a failed server',
    files: renderCookieProxy('force-persist if TRUE'),
    steps: 'rs1 is killed',
    code: 1,
    output: /^failed fault\.sticky .*reached no server/m,
  },
  {
    title: 'a hung server behind a TCP check fails a strict test',
    files: { 'a.conf': SERVICE },
    steps: 'rs1 hangs',
    flags: ['--strict'],
    code: 1,
    output: /^failed fault\.impact tcp80: .*a hung server keeps getting clients/m,
  },
  {
    title: 'a textbook pair passes with its unprotected faults',
    files: renderPair((priority) => renderInstance(priority) + renderVirtualServer('delay_loop 6')),
    steps: 'is cut|hangs',
    code: 0,
    output:
      /^warning return\.outage.*^warning vip\.unique.*cannot reach its servers.*a hung server keeps getting clients/ms,
    extend: (variant) => withWarning(variant, STALE_ADDRESS),
  },
  {
    title: 'sync daemons with the same ID keep connections',
    files: renderSyncPair(1),
    steps: 'when lb1 is killed',
    code: 0,
    output: /^passed failover\.outage tcp80: .*2 of 2 open connections survived/m,
  },
  {
    title: 'sync daemons with different IDs lose connections',
    files: renderSyncPair(2),
    steps: 'when lb1 is killed',
    code: 1,
    output: /^failed failover\.outage tcp80: .*0 of 2 open connections survived/m,
  },
  {
    title: 'a director without its quorum hands over',
    files: renderYieldingPair(80),
    steps: 'cut off from its servers',
    code: 0,
    output: /^measured fault\.impact tcp80: outage/m,
    extend: (variant) => withCure(variant, QUORUM_DOWN, 'measured'),
  },
  {
    title: 'a quorum script lowers the priority too little',
    files: renderYieldingPair(5),
    steps: 'cut off from its servers',
    code: 1,
    output: /^failed fault\.impact tcp80: .*quorum_down command did not move the traffic away from lb1/m,
    extend: (variant) => withWarning(variant, QUORUM_DOWN, 'failed'),
  },
  {
    title: 'a script frees the persistent clients of a failed server',
    files: renderInhibitingDirector('true'),
    steps: 'when responder on rs. is stopped',
    code: 0,
    output: /^passed fault\.outage/m,
  },
  {
    title: 'a sysctl that a script skips fails every server, not only that of the probe',
    files: renderInhibitingDirector('false'),
    steps: 'when responder on rs. is stopped',
    code: 1,
    output:
      /^failed fault\.outage.*still sends connections to rs1.*^failed fault\.outage.*still sends connections to rs2/ms,
  },
  {
    title: 'a backup server takes over',
    files: renderBackupProxy(''),
    steps: 'is stopped and responder on rs[23]',
    code: 0,
    output: /^measured fault\.impact \S+: outage.*^warning fault\.impact .*no sorry or backup server/ms,
    extend: (variant) => withCure(variant, BACKUP_SERVER, 'measured'),
  },
  {
    title: 'a backup server with weight 0 does not take over',
    files: renderBackupProxy('weight 0'),
    steps: 'is stopped and responder on rs2',
    code: 1,
    output: /^failed fault\.impact .*its backup server did not take over/m,
    extend: (variant) => withWarning(variant, BACKUP_SERVER, 'failed'),
  },
  {
    title: 'a spare backend takes over, and a restarted server breaks no connection of a later step',
    files: {
      ...renderPair((priority) => renderInstance(priority)),
      'haproxy.cfg': SPARE_BACKEND_CFG,
    },
    steps: 'rs1 is killed|keepalived on lb1 is reloaded',
    code: 0,
    output: /^measured fault\.impact \S+: outage.*^passed fault\.outage .*open connections survived/ms,
  },
  {
    title: 'a power cut clears the markers of a script in run',
    files: {
      'a.conf': renderVirtualServer('alpha\n  quorum_up /opt/announce.sh'),
      'announce.sh': '#!/bin/sh\n[ -e /run/up ] || ip address add 10.40.0.100/32 dev eth0\ntouch /run/up\n',
    },
    steps: 'after lb1 is killed',
    code: 0,
    output: /^measured heal\.outage/m,
  },
  {
    title: 'a prompt stop script removes its address',
    files: renderScriptedPair(0),
    steps: 'keepalived on lb1 is stopped',
    code: 0,
    output: /^passed vip\.unique/m,
  },
  {
    title: 'a slow stop script leaves its address on two directors',
    files: renderScriptedPair(3),
    steps: 'keepalived on lb1 is stopped',
    fails: ['vip.unique'],
    code: 1,
    output: /^failed vip\.unique .*: 10\.40\.0\.99 is on lb1 and lb2/m,
  },
];

function createVariant({ title, fails, files, steps, accept, flags = [], ...expected }: Case): Variant {
  return {
    title,
    fails,

    async write(folder) {
      const lab = await importOwnFiles(folder, writeOwnFiles(folder, files));
      if (accept) appendFileSync(join(lab, 'lab.yaml'), `accept: [${accept}]\n`);
      return [lab, '--grep', steps, ...flags];
    },
    verify({ code, output }) {
      expect(output).toMatch(expected.output);
      expect(code, output).toBe(expected.code);
    },
  };
}

export const PROMISE_VARIANTS = CASES.map((testCase) => {
  const variant = createVariant(testCase);
  return testCase.extend?.(variant) ?? variant;
});
