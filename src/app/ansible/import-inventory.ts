// Makes a lab of blank nodes from the user's inventory. Only Ansible parses that.

import { spawnSync } from 'node:child_process';
import { symlinkSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { commandError, environmentError } from '../../core/errors/failure.ts';
import { getRealPath, isFolder, pathExists } from '../../core/util/safe-read.ts';
import { type InventoryHost, parseInventory } from './hosts.ts';
import { PROGRAM_VARIABLES } from './inventory.ts';
import { renderInventoryLab } from './topology.ts';

/** The lab's copy of the inventory. It names the real hosts, so it has an extension that Ansible ignores in a folder. */
export const INVENTORY_COPY = 'inventory.orig';
const READ_TIMEOUT_MS = 120_000;

/** Returns an inventory as JSON, with or without the variables of its group_vars and host_vars. */
function exportInventory(path: string, { readsFolders }: { readonly readsFolders: boolean }): string {
  const env = {
    ...process.env,
    ANSIBLE_INVENTORY_ANY_UNPARSED_IS_FAILED: 'true',
    ANSIBLE_VERBOSITY: '0',
    ...(!readsFolders && { ANSIBLE_VARS_ENABLED: '' }),
  };
  const args = ['--inventory', resolve(path), '--list', '--export'];
  const options = { env, encoding: 'utf8', timeout: READ_TIMEOUT_MS, maxBuffer: Infinity } as const;
  const { error, status, stdout, stderr } = spawnSync('ansible-inventory', args, options);
  if (error)
    throw environmentError('no-ansible', `cannot run ansible-inventory: ${error.message}`, 'install ansible-core');
  if (status === 0) return stdout;
  const hint = /vault/i.test(stderr)
    ? 'set ANSIBLE_VAULT_PASSWORD_FILE'
    : `try \`ansible-inventory -i ${path} --list\``;
  throw commandError(`Ansible cannot read ${path}:\n${stderr.trim()}`, hint);
}

function parseHosts(json: string): readonly InventoryHost[] {
  return parseInventory(json, 'the output of ansible-inventory').hosts.filter(({ isController }) => !isController);
}

/** @throws Failure if host_vars, which take precedence over any inventory, would lead a connection past the lab. */
function requireOverridableConnection({ name, variables }: InventoryHost, inFile: InventoryHost | undefined): void {
  const keys = [
    ...Object.keys(PROGRAM_VARIABLES),
    ...(variables['ansible_connection'] === 'ssh' ? [] : ['ansible_connection']),
  ];
  const key = keys.find((one) => variables[one] !== inFile?.variables[one]);
  if (key !== undefined)
    throw commandError(
      `the host_vars of ${name} set ${key}, with which a playbook could reach the real host`,
      'move it to the inventory or to group_vars, where the lab can override it',
    );
}

/**
 * Returns the files of a lab with the hosts of an inventory, by name.
 * @throws Failure if Ansible cannot read it, or if it has no host.
 */
export function importInventory(name: string, path: string) {
  if (!pathExists(path)) throw commandError(`cannot find the inventory ${path}`, 'give a file or a folder');
  const complete = exportInventory(path, { readsFolders: true });
  const copy = exportInventory(path, { readsFolders: false });
  const hosts = parseHosts(complete);
  if (hosts.length === 0) throw commandError(`${path} has no remote host`, 'give the inventory of your cluster');
  const copiedHosts = new Map(parseHosts(copy).map((host) => [host.name, host]));
  for (const host of hosts) requireOverridableConnection(host, copiedHosts.get(host.name));
  return {
    'lab.yaml': `lab: ${name}\ninventory: ./${INVENTORY_COPY}\n\n${renderInventoryLab(hosts, complete)}`,
    [INVENTORY_COPY]: copy,
  };
}

/** Links an inventory's group_vars and host_vars into a lab's folder. A copy would go stale, and would hold decrypted secrets. */
export function linkVariableFolders(inventory: string, labFolder: string): void {
  const source = getRealPath(isFolder(inventory) ? inventory : dirname(inventory));
  for (const name of ['group_vars', 'host_vars'])
    if (pathExists(join(source, name)) && !pathExists(join(labFolder, name)))
      symlinkSync(relative(getRealPath(labFolder), getRealPath(join(source, name))), join(labFolder, name));
}
