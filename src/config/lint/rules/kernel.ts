// Rules about the firewall rules and sysctls that harm IPVS only under load, or after a long time.

import { getAddressFamily, splitServiceByMode } from '../../../core/model/lookup.ts';
import { listNeighbourServers } from '../../../core/model/neighbour-servers.ts';
import type { LabNode } from '../../../core/model/node.ts';
import { DEFAULT_MAX_NEIGHBOURS } from '../../../core/model/sysctl-tuning.ts';
import { FIREWALL_FOLDER } from '../../../core/model/user-files.ts';
import { getForwardingPath, requiresDirectorAsGateway } from '../../../core/modes/index.ts';
import { stripShellComments } from '../../../core/util/shell.ts';
import { enablesIpvsSysctl, readFileText } from '../../../nodes/base/node-config.ts';
import { findSysctls, forwardsInKernel, type LintRules } from '../rule.ts';

/** The value that turns a defence strategy on regardless of free memory (ipvs-sysctl.rst). */
const ALWAYS = 3;

/** Returns the value that a node's files give a sysctl. It is NaN if a script computes it, and undefined if nothing names it. */
function findSysctlValue(node: LabNode, name: string): number | undefined {
  const files = [node.setup, ...Object.values(node.files)].map((file) => stripShellComments(readFileText(file)));
  const declared = Object.entries(node.sysctls).map(([key, value]) => `${key} = ${value}`);
  const lines = [...files.flatMap((text) => text.split('\n')), ...(node.omittedTuning ?? []), ...declared];
  const line = lines.findLast((text) => text.replaceAll('/', '.').includes(name));
  return line === undefined ? undefined : Number(/=\s*["']?(\d+)/.exec(line)?.[1]);
}

export const kernelRules = {
  'connection-limit': {
    title: 'a connection limit in the firewall without connection tracking for IPVS',
    reason:
      'Unless net.ipv4.vs.conntrack is 1, IPVS discards the conntrack entries of its connections. On Linux 6.12, `ct count` and `connlimit` then reset connections below the limit.',
    fix: 'In NAT mode, set net.ipv4.vs.conntrack to 1. In other modes, limit the connections on the real servers.',
    isKernelOnly: true,
    *checkNode(node, { lab }) {
      const { kind, files, setup } = node;
      const isScripted = /^[^#\n]*(vs[./]conntrack ?= ?1|1"? *> *\S+vs\/conntrack)/m.test(readFileText(setup));
      const isTracked = isScripted || enablesIpvsSysctl(node, 'conntrack') || lab.services.some((s) => s.masquerades);
      if (kind !== 'director' || isTracked) return;
      const appliesToService = (rule: string) =>
        lab.services.some(({ port }) => !/dports? /.test(rule) || rule.split(/\W+/).includes(String(port)));
      const rulesets = Object.entries(files).flatMap(([path, file]) => (path.startsWith(FIREWALL_FOLDER) ? file : []));
      for (const file of setup ? [...rulesets, setup] : rulesets)
        for (const [i, rule] of readFileText(file).split('\n').map(stripShellComments).entries()) {
          if (!/\bct count\b|--connlimit-above/.test(rule) || !appliesToService(rule)) continue;
          // A ruleset is only a part of the user's file, so its lines have no numbers.
          const at = file === setup ? { file: file.path, line: i + 1 } : ['firewall'];
          yield { at, message: `"${rule.trim()}" misjudges balanced connections while net.ipv4.vs.conntrack is 0` };
        }
    },
  },
  'ipvs-defence': {
    title: 'a defence strategy of IPVS that is always on',
    reason:
      'The value 3 turns a defence on even if memory is not short (ipvs-sysctl.rst). With secure_tcp, Linux 6.12 and 7.2 then reset a NAT connection that stays unused for its first 120 s.',
    fix: 'Use the value 1, which turns the defence on only while memory is short.',
    isKernelOnly: true,
    *checkNode(node, { lab }) {
      const keys = findSysctls(node, /\.vs\.secure_tcp$/, ALWAYS);
      if (keys.length === 0) return;
      const services = lab.services.flatMap(splitServiceByMode);
      if (!services.some((s) => s.protocol === 'tcp' && requiresDirectorAsGateway(getForwardingPath(s)))) return;
      for (const key of keys)
        yield { at: ['sysctls', key], message: `${node.name} resets NAT connections that are not used within 120 s` };
    },
  },
  'neighbour-limit': {
    title: 'more servers on the links of a director than its neighbour table holds',
    reason:
      'The kernel keeps at most gc_thresh3 neighbours for each address family, 1024 by default (ip-sysctl.rst). While the table is full, packets to other servers are dropped, and their health checks fail. A test in virtual time does not show that, because its nodes share a larger table.',
    fix: 'On each director, set net.ipv4.neigh.default.gc_thresh3 (net.ipv6 for IPv6) well above the number of neighbours, and raise gc_thresh2 with it.',
    isKernelOnly: true,
    *checkNode(node, { lab }) {
      if (node.kind !== 'director' || !forwardsInKernel(node)) return;
      for (const [family, servers] of Map.groupBy(listNeighbourServers(lab, node), getAddressFamily)) {
        const name = `net.ipv${family}.neigh.default.gc_thresh3`;
        const stated = findSysctlValue(node, name);
        const limit = stated ?? DEFAULT_MAX_NEIGHBOURS;
        const actual = stated === undefined ? `is ${limit} unless your machine raises it` : `is ${limit}`;
        if (servers.length >= limit)
          yield { message: `${node.name} has ${servers.length} servers as neighbours, but ${name} ${actual}` };
      }
    },
  },
} satisfies LintRules;
