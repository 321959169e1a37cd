import { chmodSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { parseInventory } from '../../../src/app/ansible/hosts.ts';
import { writeAccessFiles } from '../../../src/app/ansible/inventory.ts';
import { renderInventoryLab } from '../../../src/app/ansible/topology.ts';
import { loadLab } from '../../../src/app/library/load-lab.ts';
import { getNodeAddresses } from '../../../src/core/model/lookup.ts';
import { writeTempFiles } from '../../support/import-fixtures.ts';

function createLab(groups: Record<string, readonly string[]>, hostvars: object = {}, files = {}) {
  const entries = Object.entries(groups).map(([name, hosts]) => [name, { hosts }]);
  const json = JSON.stringify({
    all: { children: Object.keys(groups) },
    _meta: { hostvars },
    ...Object.fromEntries(entries),
  });
  const yaml = `lab: x\ninventory: ./copy\n${renderInventoryLab(parseInventory(json, 'copy').hosts, json)}`;
  const folder = writeTempFiles({ 'lab.yaml': yaml, copy: json, ...files });
  const lab = loadLab(folder);
  return { folder, lab, nodes: lab.nodes.map((node) => `${node.name} ${node.kind} ${getNodeAddresses(node)}`) };
}

it('guesses kinds, routes between subnets, and leaves a VIP free', () => {
  const groups = { lvs_backends: ['10.0.1.5'], web_lb: ['A_1.example.org'], db: ['10.0.1.6'] };
  expect(createLab(groups, { 'A_1.example.org': { ansible_host: '10.0.0.5', vip: '10.0.0.239' } }).nodes).toEqual([
    'a-1 director 10.0.0.5',
    'host realserver 10.0.1.5',
    'host-2 host 10.0.1.6',
    'client client 10.0.0.237',
    'gw switch 10.0.0.238,10.0.1.239',
  ]);
});

it('gives addresses to hosts behind forwarded ports', () => {
  const forwarded = { ansible_host: '127.0.0.1' };
  const { nodes } = createLab({ nodes: ['a', 'b'] }, { a: forwarded, b: forwarded });
  expect(nodes.slice(0, 2)).toEqual(['a director 192.168.100.239', 'b director 192.168.100.238']);
});

it('takes IPv6 addresses', () =>
  expect(createLab({ lb: ['a'] }, { a: { ansible_host: '2001:db8::1' } }).nodes).toEqual([
    'a director 2001:db8::1',
    'client client 2001:db8::ef',
  ]));

it("keeps a secret encrypted, and leaves the user's own inventory.yml alone", () => {
  const { folder, lab } = createLab(
    { lb: ['a'] },
    { a: { key: { __ansible_vault: 'x\n' } } },
    { 'inventory.yml': 'mine' },
  );
  const notes: string[] = [];
  const { inventory } = writeAccessFiles(lab, (text) => notes.push(text));
  expect(readFileSync(join(folder, 'inventory.yml'), 'utf8')).toBe('mine');
  expect(notes).toEqual([expect.stringContaining('does not lead to the lab')]);
  expect(readFileSync(inventory, 'utf8')).toContain('key: !vault "x\\n"');
});

it('makes an inventory private when it receives a password', () => {
  const { lab } = createLab({ lb: ['a'] }, { a: { ansible_become_password: 'example' } });
  const { inventory } = writeAccessFiles(lab, () => undefined);
  chmodSync(inventory, 0o644);
  writeAccessFiles(lab, () => undefined);
  expect(readFileSync(inventory, 'utf8')).toContain('example');
  expect(statSync(inventory).mode & 0o777).toBe(0o600);
});
