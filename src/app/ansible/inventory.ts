// Writes the inventory with which Ansible reaches a lab's blank nodes, and no other host.

import { accessSync, constants } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { type Document, isMap, parseDocument, Scalar, stringify, visit } from 'yaml';
import type { Lab } from '../../core/model/lab.ts';
import { getNodeAddresses } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import { getStateFolder } from '../../core/util/folders.ts';
import { groupBy } from '../../core/util/lists.ts';
import { PRIVATE_MODES, writeRestricted } from '../../core/util/safe-files.ts';
import { attempt, statEntry } from '../../core/util/safe-read.ts';
import { getRootDir, readConfigText } from '../../programs/common/files.ts';
import { type InventoryHost, parseInventory } from './hosts.ts';
import { listNodeAliases, renderSshConfig, writeSshPrograms } from './ssh.ts';

const HEADER = '# Written by `lab up`, which overwrites your changes.\n';
/** The version of YAML that Ansible reads, in which `yes` is a boolean. */
const YAML_OPTIONS = { version: '1.1', lineWidth: 0 } as const;
const DEFAULT_VARIABLES = { ansible_python_interpreter: '/usr/bin/python3', ansible_pipelining: true };

/** The variables that name the programs with which Ansible connects. The `synchronize` module heeds only the last. */
export const PROGRAM_VARIABLES = {
  ansible_ssh_executable: 'ssh',
  ansible_scp_executable: 'scp',
  ansible_sftp_executable: 'sftp',
  ansible_rsync_path: 'rsync',
};

function buildConnectionVariables(folder: string): Readonly<Record<string, string>> {
  return {
    ansible_connection: 'ssh',
    ...Object.fromEntries(Object.entries(PROGRAM_VARIABLES).map(([name, program]) => [name, join(folder, program)])),
    // The lab's ssh ignores these. If a play chooses another client, they make it fail.
    ansible_ssh_extra_args: '-o ProxyCommand=false',
    ansible_paramiko_proxy_command: 'false',
    ansible_libssh_proxy_command: 'false',
    // With a password, Ansible would need sshpass.
    ansible_password: '',
    ansible_ssh_pass: '',
  };
}

/** Returns the user's inventory as JSON, or else one with a group for each kind of node. */
function readInventory({ inventory, origin }: Lab, nodes: readonly LabNode[]): string {
  if (inventory && origin)
    return readConfigText(resolve(dirname(origin.file), inventory), getRootDir(origin.file, origin));
  const groups = [...groupBy(nodes, ({ kind }) => kind)].map(
    ([kind, members]) =>
      [kind === 'switch' ? 'switches' : `${kind}s`, { hosts: members.map(({ name }) => name) }] as const,
  );
  return JSON.stringify({ all: { children: groups.map(([name]) => name) }, ...Object.fromEntries(groups) });
}

/** Parses an inventory into nodes that keep each value as it is written, so that 2.0 stays a float and a secret stays encrypted. */
function parseValues(json: string): Document {
  const document = parseDocument(json);
  visit(document, {
    Map(_, map) {
      const tag = ['vault', 'unsafe'].find((name) => map.has(`__ansible_${name}`));
      return tag
        ? Object.assign(new Scalar(map.get(`__ansible_${tag}`)), { tag: `!${tag}`, type: Scalar.QUOTE_DOUBLE })
        : undefined;
    },
  });
  return document;
}

function renderInventory(lab: Lab, folder: string): string {
  const nodes = lab.nodes.filter(({ isBlank }) => isBlank);
  const json = readInventory(lab, nodes);
  const { groups, hosts } = parseInventory(json, lab.inventory ?? '');
  const values = parseValues(json);
  const getVariables = (...path: readonly string[]) => {
    const map = values.getIn(path);
    return Object.fromEntries(isMap(map) ? map.items.map(({ key, value }) => [String(key), value]) : []);
  };
  const connection = buildConnectionVariables(folder);
  const findNode = (alias: string) => nodes.find((node) => listNodeAliases(node).includes(alias));
  const buildHost = ({ name, target, isController }: InventoryHost) => {
    const own = getVariables('_meta', 'hostvars', name);
    if (isController) return own;
    const node = findNode(name) ?? findNode(target);
    const addresses = node ? getNodeAddresses(node) : [target];
    const address = addresses.includes(target) ? target : addresses[0];
    return { ...own, ansible_host: address, ansible_ssh_host: address, ...connection };
  };
  const toMap = (names: readonly string[]) => Object.fromEntries(names.map((name) => [name, {}]));
  const entries = groups.map((group) => {
    const children = toMap(group.children);
    const vars = getVariables(group.name, 'vars');
    if (group.name !== 'all') return [group.name, { children, vars, hosts: toMap(group.hosts) }];
    // The group covers hosts that only a task names. The others repeat its variables, to take precedence over group_vars.
    const members = Object.fromEntries(hosts.map((host) => [host.name, buildHost(host)]));
    return [group.name, { children, vars: { ...DEFAULT_VARIABLES, ...vars, ...connection }, hosts: members }];
  });
  return stringify(Object.fromEntries(entries), YAML_OPTIONS);
}

function mayWrite(path: string): boolean {
  const check = () => {
    accessSync(dirname(path), constants.W_OK);
    const stats = statEntry(path);
    return !stats || (stats.isFile() && readConfigText(path, undefined).startsWith(HEADER));
  };
  return attempt(check) ?? false;
}

/**
 * Writes inventory.yml and ssh_config beside the lab file. One whose place is taken or read-only goes into the state folder.
 * @throws Failure if the lab's `inventory` is invalid.
 */
export function writeAccessFiles(lab: Lab, note: (text: string) => void) {
  const folder = resolve(getStateFolder(), 'ssh', lab.name);
  writeSshPrograms(lab, folder);
  const write = (name: string, text: string) => {
    const usualPath = join(lab.origin ? dirname(lab.origin.file) : folder, name);
    const path = mayWrite(usualPath) ? usualPath : join(folder, name);
    if (path !== usualPath) note(`${usualPath} is yours or read-only, and does not lead to the lab`);
    writeRestricted(path, HEADER + text, PRIVATE_MODES.file);
    return path;
  };
  return {
    inventory: write('inventory.yml', renderInventory(lab, folder)),
    sshConfig: write('ssh_config', renderSshConfig(lab, folder)),
  };
}
