/** `--since` has no verdict if one of these files has changed. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { importArguments } from '../../../src/app/cli/commands/import.ts';
import { listUnloadedFiles } from '../../../src/app/cli/old-files.ts';
import { loadLab } from '../../../src/app/library/load-lab.ts';
import { type Files, writeFiles } from '../../support/host-folders.ts';
import { renderVirtualServer } from '../../support/keepalived-configs.ts';
import { HAPROXY_CFG } from '../../support/own-files.ts';

const RULES = 'table inet filter {\n  chain input {\n    tcp dport 23 drop\n  }\n}\n';
const KEEPALIVED = { 'keepalived.conf': renderVirtualServer() };
const INCOMPLETE_KEEPALIVED = { 'keepalived.conf': `include gone.conf\n${renderVirtualServer()}` };

it.each<[string, Files, readonly string[]]>([
  ['rules with a missing include', { ...KEEPALIVED, 'a.nft': `include "/etc/gone.nft"\n${RULES}` }, ['a.nft']],
  ['complete rules', { ...KEEPALIVED, 'a.nft': RULES }, []],
  ['files that run without an include', { ...INCOMPLETE_KEEPALIVED, 'a.nft': RULES, 'haproxy.cfg': HAPROXY_CFG }, []],
])('lists what the lab leaves out of %s', (_, files, expected) => {
  const folder = writeFiles(mkdtempSync(join(tmpdir(), 'unloaded-')), files);
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const paths = Object.keys(files).map((name) => join(folder, name));
  const [argument = ''] = importArguments(paths, {}, () => undefined);
  expect(listUnloadedFiles(loadLab(argument)).map((file) => basename(file))).toEqual(expected);
});
