import { appendFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { type LabOptions, loadLab } from '../../../src/app/library/load-lab.ts';
import { reloadRunningLab } from '../../../src/app/library/update-lab.ts';
import { withContainers } from '../../../src/config/containers.ts';
import { redactLab } from '../../../src/verify/results/saved-lab.ts';
import { writeTempFiles } from '../../support/import-fixtures.ts';

const LAB = `lab: stale
segments: { lan: 10.0.0.0/24 }
nodes:
  client: { kind: client, lan: 10.0.0.9 }
  lb: { kind: director, lan: 10.0.0.1, keepalived: keepalived.conf }
  rs: { kind: realserver, lan: 10.0.0.2, setup: setup.sh, files: { /etc/motd: motd } }
services:
  web: { vip: 10.0.0.100, port: 80, mode: dr, reals: { rs: 1 } }
scenario:
  - contract: web
`;

function start(options: LabOptions = {}) {
  const folder = writeTempFiles({ 'lab.yaml': LAB, 'keepalived.conf': '#\n', 'setup.sh': 'true\n', motd: 'hello\n' });
  return { folder, running: loadLab(folder, options), emit: vi.fn() };
}

it('accepts unchanged files, whatever options and containers the lab was started with', () => {
  const { folder, running, emit } = start({ name: 'copy', kernel: 'uml' });
  const lab = { ...withContainers(running, { client: 'abc' }), labels: { a: 'b' } };
  expect(reloadRunningLab(lab, emit)).toEqual(lab);
  expect(emit).not.toHaveBeenCalled();
  expect(JSON.stringify(redactLab(lab))).not.toContain(join(folder, 'lab.yaml'));
});

it('returns an edited scenario', () => {
  const { folder, running, emit } = start();
  appendFileSync(join(folder, 'lab.yaml'), '  - run: { on: client, command: "false" }\n');
  expect(reloadRunningLab(running, emit).scenario).toHaveLength(2);
});

it.each(['keepalived.conf', 'setup.sh', 'motd'])('rejects an edited %s', (name) => {
  const { folder, running, emit } = start();
  appendFileSync(join(folder, name), '# edited\n');
  expect(() => reloadRunningLab(running, emit)).toThrow(`has changed (${name})`);
});

it('compares the lab with the file that was named', () => {
  const { folder, running, emit } = start();
  const argument = join(folder, 'edited.yaml');
  writeFileSync(argument, LAB.replace('rs: 1', 'rs: 2'));
  expect(() => reloadRunningLab(running, emit, { argument })).toThrow('edited.yaml: service web has changed');
});

it('rejects a missing referenced file, and reports a missing lab file', () => {
  const { folder, running, emit } = start();
  rmSync(join(folder, 'motd'));
  expect(() => reloadRunningLab(running, emit)).toThrow('does not exist');
  rmSync(join(folder, 'lab.yaml'));
  expect(reloadRunningLab(running, emit)).toBe(running);
  expect(emit).toHaveBeenCalledWith({ type: 'note', text: expect.stringContaining('cannot find the lab file') });
});
