import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-audit-'));
/** The packages for which the registry has an advisory, or undefined if it refuses audits. */
let vulnerable: readonly string[] | undefined;

const registry = createServer((request, response) => {
  request.resume();
  if (!vulnerable || !request.url?.endsWith('/advisories/bulk')) return void response.writeHead(404).end('{}');
  const advisory = { title: 'a flaw', url: 'https://example.org', severity: 'low', vulnerable_versions: '<2' };
  response.end(JSON.stringify(Object.fromEntries(vulnerable.map((name, id) => [name, [{ ...advisory, id }]]))));
});

beforeAll(async () => {
  const root = { dependencies: { runtime: '1' }, devDependencies: { bundled: '1', tool: '1' } };
  const packages = {
    '': root,
    'node_modules/runtime': { version: '1.0.0' },
    'node_modules/bundled': { version: '1.0.0', dev: true },
    'node_modules/tool': { version: '1.0.0', dev: true },
  };
  mkdirSync(join(folder, 'dist'));
  writeFileSync(join(folder, 'package.json'), JSON.stringify(root));
  writeFileSync(join(folder, 'package-lock.json'), JSON.stringify({ lockfileVersion: 3, packages }));
  writeFileSync(join(folder, 'dist', 'bundled-packages.json'), JSON.stringify([{ path: 'node_modules/bundled' }]));
  await once(registry.listen(0, '127.0.0.1'), 'listening');
});
afterAll(() => {
  registry.close();
  rmSync(folder, { recursive: true });
});

function runAudit(): Promise<{ code: unknown; stdout: string }> {
  const env = {
    PATH: process.env['PATH'],
    HOME: folder,
    npm_config_registry: `http://127.0.0.1:${(registry.address() as AddressInfo).port}`,
    npm_config_update_notifier: 'false',
  };
  return new Promise((done) =>
    execFile(process.execPath, [resolve('scripts/audit.mjs')], { cwd: folder, env }, (error, stdout) =>
      done({ code: error?.code ?? 0, stdout }),
    ),
  );
}

describe('npm run audit', () => {
  it('fails for dependencies and bundled packages, but not for development tools', async () => {
    vulnerable = ['bundled', 'runtime', 'tool'];
    const { code, stdout } = await runAudit();
    expect([code, stdout.match(/^\w+(?= <2)/gm)]).toEqual([1, ['bundled', 'runtime']]);
    vulnerable = ['tool'];
    expect(await runAudit()).toEqual({ code: 0, stdout: expect.stringContaining('advisories: 0') });
  });

  it('fails if the registry does not answer the audit', async () => {
    vulnerable = undefined;
    expect((await runAudit()).code).toBe(3);
  });
});
