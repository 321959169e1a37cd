import { chmodSync, cpSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { mergeReportFolders, writeMergedFolder } from '../../src/report/merge.ts';
import { writeHtml } from '../../src/report/page/write.ts';
import { runLabOk } from '../support/cli.ts';

let folder = '';
const getMode = (path: string) => statSync(join(folder, path)).mode & 0o7777;
const setMode = (path: string, mode: number) => chmodSync(join(folder, path), mode);
const runImport = () => runLabOk(['import', 'in/a.conf', 'in/b.conf', '--dir', 'out'], { cwd: folder });

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'lvslab-permissions-'));
  mkdirSync(join(folder, 'in'));
  writeFileSync(join(folder, 'in/notify.sh'), '#!/bin/sh\n');
  for (const name of ['a', 'b']) {
    const config = `vrrp_instance front {
      interface eth0
      virtual_router_id 7
      include ${name}.auth
      notify_master /etc/keepalived/notify.sh
      virtual_ipaddress {
        192.0.2.100/24
      }
    }`;
    writeFileSync(join(folder, `in/${name}.conf`), config);
    writeFileSync(join(folder, `in/${name}.auth`), `authentication {\nauth_type PASS\nauth_pass Zq7${name}\n}\n`);
  }
});
afterEach(() => rmSync(folder, { recursive: true }));

it('import copies nothing, and reports different passwords without printing them', async () => {
  const { stdout, stderr } = await runImport();
  expect(readdirSync(join(folder, 'out'))).toEqual(['lab.yaml']);
  expect(getMode('out/lab.yaml')).toBe(getMode('in/a.conf') & 0o644);
  expect(stdout).toContain('auth_pass differs');
  expect(stdout + stderr).not.toContain('Zq7');
});

it.each([
  ['in/a.conf', 0o600],
  ['in/a.auth', 0o640],
  ['in', 0o700],
])('import output is private if %s is', async (path, mode) => {
  setMode(path, mode);
  await runImport();
  expect([getMode('out'), getMode('out/lab.yaml')]).toEqual([0o700, 0o600]);
});

it('a merged report and a rewritten page are as private as their sources', () => {
  const report = join(folder, 'report');
  cpSync('test/report/dr-one-arm', report, { recursive: true });
  writeHtml(report);
  setMode('report/results.json', 0o6700);
  writeHtml(report);
  writeMergedFolder(join(folder, 'out'), mergeReportFolders([report]));
  for (const path of ['report/report.html', 'out/junit.xml', 'out/dr-one-arm/results.json'])
    expect(getMode(path), path).toBe(0o600);
});
