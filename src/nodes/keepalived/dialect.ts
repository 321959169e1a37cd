import type { Lab } from '../../core/model/lab.ts';
import type { HostAddress, LabNode } from '../../core/model/node.ts';
import type { VirtualService } from '../../core/model/service.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import type { KeepalivedScript } from './scripts.ts';

/** A configuration block: the text before the opening brace and the contents of the braces. */
export type ConfigBlock = readonly [head: string, body: readonly ConfigItem[]];

/** A line or a block. One that does not apply is `false` or undefined, and is left out. */
export type ConfigItem = string | ConfigBlock | false | undefined;

/** Renders lines and blocks in the syntax shared by keepalived.conf and dpvs.conf. */
export function renderConfigBlocks(items: readonly ConfigItem[], indent = ''): string {
  const render = (item: string | ConfigBlock) =>
    typeof item === 'string' ? item : `${item[0]} {\n${renderConfigBlocks(item[1], `${indent}    `)}${indent}}`;
  return items.map((item) => (item ? `${indent}${render(item)}\n` : '')).join('');
}

/** The parts of keepalived.conf whose syntax depends on the driver. */
export interface KeepalivedDialect {
  /** Returns the driver-specific lines of `global_defs`. */
  globals(lab: Lab, node: LabNode): readonly ConfigItem[];
  /** Returns the blocks that precede the VRRP instances. */
  blocks(lab: Lab, node: LabNode): readonly ConfigBlock[];
  /** Returns the names of scripts in those blocks that every VRRP instance tracks. */
  trackedScripts(node: LabNode): readonly string[];
  /** Returns the interface lines of a `vrrp_instance`. */
  interface(node: LabNode, device: string): readonly string[];
  /** Formats a floating address. Without a device, it goes on the instance's virtual device. */
  address(address: HostAddress, device: string | undefined): string;
  /** Returns the arguments of a service's `virtual_server` statement and the blocks that must precede it. */
  server(node: LabNode, service: VirtualService): { readonly before: readonly ConfigBlock[]; readonly head: string };
  /** Returns the script to run on every state transition of an instance, if any. */
  notify(lab: Lab, node: LabNode, instance: VrrpInstance): KeepalivedScript | undefined;
  /** Returns the lines of a `virtual_server` that define how it is balanced. */
  balancing(lab: Lab, node: LabNode, service: VirtualService): readonly string[];
  /** Returns the lines of a `real_server` that overrides the forwarding mode. Pass the override as `service.mode`. */
  forwarding(service: VirtualService): readonly string[];
}
