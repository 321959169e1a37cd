import type { Lab } from '../../core/model/lab.ts';
import type { LabNode } from '../../core/model/node.ts';
import { runsCustomCommand } from '../../core/model/step.ts';
import { EMPTY_NODE_CONFIG, FORWARDING_SYSCTLS, mergeNodeConfigs, type NodeConfig } from '../base/node-config.ts';
import { buildHiddenVipConfig, buildRealServerConfig } from '../base/realserver.ts';
import { getDriver } from '../drivers/index.ts';
import { buildRoutingConfig } from '../frr/frr-conf.ts';
import { buildServersConfig } from './servers.ts';
import { buildUserProgramsConfig } from './user-programs.ts';

/**
 * A network namespace inherits forwarding from the host. A client that used many source addresses would then forward
 * late replies back onto the segment, causing ICMP errors and redirects.
 */
const NO_FORWARDING_SYSCTLS: Readonly<Record<string, string>> = { 'net.ipv4.ip_forward': '0' };

/** Builds a node's configuration apart from its links and addresses: its role, routing and servers. */
export function buildNodeConfig(lab: Lab, node: LabNode): NodeConfig {
  const source = node.driver ? getDriver(node).announces : 'addresses';
  const servers = buildServersConfig(lab, node);
  const userPrograms = buildUserProgramsConfig(node);
  const config = mergeNodeConfigs([
    buildRoleConfig(lab, node),
    buildRoutingConfig(lab, node, source),
    servers,
    userPrograms,
    buildRootCapabilities(lab, node),
  ]);
  return node.keepalived
    ? startKeepalivedAfter(config, Object.keys({ ...servers.programs, ...userPrograms.programs }))
    : config;
}

/** Returns whether a node is left for the user to configure in a shell. */
export function isBlank({ manual, setup, preparation, container }: LabNode): boolean {
  return manual && !setup && !preparation && container === undefined;
}

/** A user's configuration may track a program on the director. Its first check must not race with that program's start. */
function startKeepalivedAfter(config: NodeConfig, programs: readonly string[]): NodeConfig {
  const { keepalived, ...others } = config.programs;
  if (!keepalived || programs.length === 0) return config;
  // A program can only wait for those listed before it.
  const after = [...keepalived.after, ...programs];
  return { ...config, programs: { ...others, keepalived: { ...keepalived, after } } };
}

/**
 * Lets root write any file, as users expect in a shell. Nodes that run user scripts, programs or commands also get full control
 * of files, processes and ports.
 */
function buildRootCapabilities(lab: Lab, node: LabNode): NodeConfig {
  const fullCapabilities = ['CHOWN', 'DAC_OVERRIDE', 'FOWNER', 'KILL', 'NET_BIND_SERVICE', 'SETGID', 'SETUID'];
  // HAProxy's `chroot` needs this one.
  if (node.packages?.includes('haproxy')) fullCapabilities.push('SYS_CHROOT');
  return {
    ...EMPTY_NODE_CONFIG,
    capabilities:
      node.manual || node.setup || node.programs || node.preparation || runsCustomCommand(node, lab.scenario)
        ? fullCapabilities
        : ['DAC_OVERRIDE'],
  };
}

function buildRoleConfig(lab: Lab, node: LabNode): NodeConfig {
  switch (node.kind) {
    case 'director':
      return mergeNodeConfigs([
        getDriver(node).configureDirector(lab, node),
        node.manual ? EMPTY_NODE_CONFIG : buildHiddenVipConfig(lab, node),
      ]);
    case 'realserver': {
      const config = buildRealServerConfig(lab, node);
      // If the user's own script sets up the node, the kernel must still have the modules.
      return node.manual ? { ...EMPTY_NODE_CONFIG, modules: config.modules } : config;
    }
    case 'switch':
      return { ...EMPTY_NODE_CONFIG, sysctls: FORWARDING_SYSCTLS };
    case 'client':
      return node.container === undefined
        ? { ...EMPTY_NODE_CONFIG, sysctls: NO_FORWARDING_SYSCTLS }
        : EMPTY_NODE_CONFIG;
    case 'host':
      return EMPTY_NODE_CONFIG;
  }
}
