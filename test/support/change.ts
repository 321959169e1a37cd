import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Files } from './own-files.ts';

/** Replaces text in every file. */
export type Edit = readonly [pattern: string | RegExp, replacement: string];

/** Reads a folder of test/fixtures/change. */
export function readChangeFixture(name: string): Files {
  const folder = join('test/fixtures/change', name);
  const paths = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((p) =>
    statSync(join(folder, p)).isFile(),
  );
  return Object.fromEntries(paths.sort().map((path) => [path, readFileSync(join(folder, path), 'utf8')]));
}

/** @throws Error if an edit changes nothing. */
export function editFiles(files: Files, ...edits: readonly Edit[]): Files {
  return edits.reduce((before, [pattern, replacement]) => {
    const after = Object.entries(before).map(([path, text]) => [path, text.replace(pattern, replacement)] as const);
    if (after.every(([path, text]) => text === before[path])) throw new Error(`no file has ${pattern}`);
    return Object.fromEntries(after);
  }, files);
}

/** Returns the arguments that name the files: the lab file, or else all of them. */
export function writeVersion(folder: string, files: Files): readonly string[] {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
  }
  return ('lab.yaml' in files ? ['lab.yaml'] : Object.keys(files)).map((path) => join(folder, path));
}

/** A proxy and its lab file. */
export const PROXY = {
  'haproxy.cfg': readChangeFixture('haproxy')['haproxy.cfg'] ?? '',
  'lab.yaml': `lab: change-proxy
segments: { lan: 10.0.0.0/24 }
nodes:
  client: { kind: client, lan: 10.0.0.48 }
  lb1: { kind: director, lan: 10.0.0.11, haproxy: ./haproxy.cfg }
scenario: [{ contract: port80 }]
`,
};
export const SAVED_STATE = editFiles(
  PROXY,
  ['maxconn 1000', 'server-state-file /run/state\n    stats socket /run/admin level admin'],
  ['option forwardfor', 'load-server-state-from-file global'],
);

/** The first file of each includes the second. */
export const INCLUDING_KEEPALIVED: Files = {
  'keepalived.conf': `virtual_server 10.0.0.100 80 {
    lb_algo wrr
    lb_kind DR
    protocol TCP
    include /etc/keepalived/servers.conf
}
`,
  'servers.conf': 'real_server 10.0.0.21 80 {\n    weight 1\n}\n',
};
export const INCLUDING_HAPROXY: Files = {
  'haproxy.cfg': `global
defaults
    mode http
    timeout connect 1s
    timeout client 1m
    timeout server 1m
listen web
    bind :80
    http-response set-header X-Site %[str(site),map(/etc/haproxy/names.map)]
    server web1 10.0.0.21:8080
`,
  'names.map': 'site before\n',
};
