/** The default scenario: what the files promise, and what they leave unprotected. */
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { renderInstance, renderPair, renderVirtualServer } from '../support/keepalived-configs.ts';
import { type Files, HAPROXY_CFG, importOwnFiles, writeOwnFiles } from '../support/own-files.ts';
import type { Variant } from '../support/variant.ts';

interface Case extends Pick<Variant, 'title' | 'fails'> {
  readonly files: Files;
  /** A pattern for the steps to run. */
  readonly steps: string;
  readonly accept?: string;
  readonly flags?: readonly string[];
  readonly code: number;
  readonly output: RegExp;
}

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
    output: /^unprotected fault\.impact tcp80: .*still sends connections to rs1.*the lab file accepts this/m,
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
    output: /^failed fault\.impact tcp80: .*notices a hung server/m,
  },
  {
    title: 'a textbook pair passes with its unprotected faults',
    files: renderPair((priority) => renderInstance(priority) + renderVirtualServer('delay_loop 6')),
    steps: 'is cut|hangs',
    code: 0,
    output: /^unprotected return\.outage.*^unprotected vip\.unique.*lost its servers.*notices a hung server/ms,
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

export const PROMISE_VARIANTS = CASES.map(
  ({ title, fails, files, steps, accept, flags = [], ...expected }): Variant => ({
    title,
    fails,
    live: true,
    async write(folder) {
      const lab = await importOwnFiles(folder, writeOwnFiles(folder, files));
      if (accept) appendFileSync(join(lab, 'lab.yaml'), `accept: [${accept}]\n`);
      return [lab, '--grep', steps, ...flags];
    },
    verify({ code, output }) {
      expect(output).toMatch(expected.output);
      expect(code, output).toBe(expected.code);
    },
  }),
);
