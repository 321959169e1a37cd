// Alibaba's LVS names no port for a LIP or a VRRP instance. DPVS needs one, so the lab's copy of keepalived.conf has it.

import { DEFAULT_LIP_PORT } from '../../core/model/dpvs.ts';
import type { LabNode } from '../../core/model/node.ts';
import { listChildren } from '../../programs/common/statements.ts';
import { getDriver } from '../../programs/drivers/index.ts';
import { getInstanceDevice, type ImportedDirector } from '../import/cluster.ts';
import { mayEditFiles } from './connection-limits.ts';
import type { DeriveContext } from './context.ts';
import { editKeepalivedFiles } from './pages.ts';

const KEYWORD = 'local_address_group';
/** A group up to its closing brace, which is not one in a comment. */
const GROUP = /^[ \t]*local_address_group\s(?:[^}#!]|[#!][^\n]*\n)*/gm;
/** An address or a range that only a comment may follow. */
const ENTRY_WITHOUT_PORT = /(?<=(?:^|\{)[ \t]*)[\da-f]*[.:][\da-f.:/-]+(?=[ \t]*(?:[#!]|$))/gim;

/** Adds the default port to each line of a group of LIPs that names none. */
export function addLipPorts(lines: string): string {
  return lines.replaceAll(ENTRY_WITHOUT_PORT, `$& ${DEFAULT_LIP_PORT}`);
}

/**
 * An instance up to its opening brace, which comments may precede. keepalived reads the rest of that line as the next one, so
 * the line numbers stay.
 */
const INSTANCE_START = /^([ \t]*vrrp_instance\s+([^\s{]+)(?:\s|[#!][^\n]*\n)*\{)[ \t]*(?=\r?$|[#!])/gm;

/** Gives each VRRP instance the port of its interface, without which DPVS's keepalived adds no VIP. */
function addInstancePorts(text: string, { config }: ImportedDirector, getPort: (device: string) => string): string {
  return text.replaceAll(INSTANCE_START, (original, start: string, name: string) => {
    const instance = config.instances.find((one) => one.name === name);
    return instance ? `${start} dpdk_interface ${getPort(getInstanceDevice(instance))} ` : original;
  });
}

/** Returns a director whose LIPs and VRRP instances all have a port. */
export function withLipPorts(node: LabNode, director: ImportedDirector, context: DeriveContext): LabNode {
  const first = listChildren(director.config.tree, KEYWORD).find(({ tokens }) => tokens.length === 1);
  const fork = node.driver === undefined ? undefined : getDriver(node).keepalivedFork;
  if (!first || !fork || !mayEditFiles(context)) return node;
  const lacksInstancePorts = director.config.instances.length > 0 && director.config.ports.size === 0;
  const instanceChange = lacksInstancePorts ? ', and dpdk_interface in each VRRP instance' : '';
  const change = `so the lab's copy of the file has ${DEFAULT_LIP_PORT} after each LIP without one${instanceChange}`;
  // The file may be meant for DPVS after all, so such a lab cannot pass.
  context.notes.omit(first.location, `the lab runs DPVS, and DPVS needs the port's name, ${change}`, KEYWORD);
  const edited = editKeepalivedFiles(node, (text) => text.replaceAll(GROUP, addLipPorts));
  if (!lacksInstancePorts) return edited;
  const getPort = (device: string) => fork.getPort(node, device);
  return editKeepalivedFiles(edited, (text) => addInstancePorts(text, director, getPort));
}
