// Reads the JSON of `ansible-inventory --list --export`. Its YAML sorts the hosts, whose order often decides the master.

import * as z from 'zod';
import { commandError } from '../../core/errors/failure.ts';
import { parseJsonWithSchema } from '../../core/util/parse-json.ts';

const NAMES_SCHEMA = z.array(z.string()).default([]);
/** Each entry is a group, except for `_meta`, which has the `hostvars`. */
const EXPORT_SCHEMA = z.record(
  z.string(),
  z.object({
    hosts: NAMES_SCHEMA,
    children: NAMES_SCHEMA,
    hostvars: z.record(z.string(), z.record(z.string(), z.unknown())).default({}),
  }),
);
const CONTROLLER_NAMES = ['localhost', '127.0.0.1', '::1'];

export interface InventoryHost {
  readonly name: string;
  /** The name or address to which Ansible connects. */
  readonly target: string;
  /** Its own groups, and then their parents. */
  readonly groups: readonly string[];
  readonly variables: Readonly<Record<string, unknown>>;
  /** Whether it is the machine that runs Ansible. */
  readonly isController: boolean;
}

/**
 * Returns the groups of an inventory, beginning with `all`, and its hosts.
 * @throws Failure if the text is not an exported inventory.
 */
export function parseInventory(json: string, file: string) {
  const entries = parseJsonWithSchema(EXPORT_SCHEMA, json);
  if (!entries?.['all'])
    throw commandError(`${file} is not an exported inventory`, '`ansible-inventory --list --export` prints one');
  // A set also visits the members that are added meanwhile.
  const names = new Set(['all']);
  for (const name of names) for (const child of entries[name]?.children ?? []) names.add(child);
  const groups = [...names].map((name) => ({
    name,
    hosts: entries[name]?.hosts ?? [],
    children: entries[name]?.children ?? [],
  }));
  const toHost = (name: string): InventoryHost => {
    const variables = entries['_meta']?.hostvars[name] ?? {};
    const own = groups.filter(({ hosts }) => hosts.includes(name));
    const parents = groups.filter(({ children }) => own.some((group) => children.includes(group.name)));
    return {
      name,
      target: String(variables['ansible_ssh_host'] ?? variables['ansible_host'] ?? name),
      groups: [...own, ...parents].map((group) => group.name),
      variables,
      isController: CONTROLLER_NAMES.includes(name),
    };
  };
  return { groups, hosts: [...new Set(groups.flatMap(({ hosts }) => hosts))].map(toHost) };
}
