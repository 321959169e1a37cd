import { driverOf } from '../drivers/index.ts';
import type { Lab } from '../model/lab.ts';
import type { LabNode } from '../model/node.ts';
import { isCommanded } from '../model/step.ts';
import { routing } from '../nodes/frr-conf.ts';
import { FORWARDING, join, type NodeConfig, nothing } from '../nodes/part.ts';
import { hiddenVips, realserver } from '../nodes/realserver.ts';
import { serversOf } from './servers.ts';

/**
 * A network namespace inherits forwarding from the host. A client that used many source addresses would then forward
 * late replies back onto the segment, causing ICMP errors and redirects.
 */
const ENDING: Readonly<Record<string, string>> = { 'net.ipv4.ip_forward': '0' };

/** Builds a node's configuration apart from its links and addresses: its role, routing and servers. */
export function partOf(lab: Lab, node: LabNode): NodeConfig {
  const announced = node.driver ? driverOf(node).announces : 'addresses';
  return join([purpose(lab, node), routing(lab, node, announced), serversOf(lab, node), root(lab, node)]);
}

/**
 * Lets root write any file, as users expect in a shell. Nodes that run user scripts or commands also get full control
 * of files, processes and ports.
 */
function root(lab: Lab, node: LabNode): NodeConfig {
  const all = ['CHOWN', 'DAC_OVERRIDE', 'FOWNER', 'KILL', 'NET_BIND_SERVICE', 'SETGID', 'SETUID'];
  return { ...nothing, capabilities: node.setup || isCommanded(node, lab.scenario) ? all : ['DAC_OVERRIDE'] };
}

function purpose(lab: Lab, node: LabNode): NodeConfig {
  switch (node.kind) {
    case 'director':
      return join([driverOf(node).director(lab, node), node.manual ? nothing : hiddenVips(lab, node)]);
    case 'realserver': {
      const part = realserver(lab, node);
      // If the user's own script sets up the node, the kernel must still have the modules.
      return node.manual ? { ...nothing, modules: part.modules } : part;
    }
    case 'switch':
      return { ...nothing, sysctls: FORWARDING };
    case 'client':
      return node.container === undefined ? { ...nothing, sysctls: ENDING } : nothing;
    case 'host':
      return nothing;
  }
}
