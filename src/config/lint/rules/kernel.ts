// Rules about the firewall rules and sysctls that interfere with IPVS.

import type { Lab } from '../../../core/model/lab.ts';
import { findEgressLink, splitServiceByMode } from '../../../core/model/lookup.ts';
import type { LabNode } from '../../../core/model/node.ts';
import type { VirtualService } from '../../../core/model/service.ts';
import { getForwardingPath, requiresDirectorAsGateway, requiresSharedLink } from '../../../core/modes/index.ts';
import { enablesIpvsSysctl, readFileText } from '../../../nodes/base/node-config.ts';
import { findSysctls, forwardsInKernel, type LintRules } from '../rule.ts';

/** The value that turns a defence strategy on regardless of free memory (ipvs-sysctl.rst). */
const ALWAYS = 3;

export const kernelRules = {
  'conntrack-required': {
    title: 'a stateful firewall rule without connection tracking for IPVS',
    reason:
      "Unless net.ipv4.vs.conntrack is 1, IPVS discards the conntrack entries of its connections. On Linux 6.12, a rule that drops invalid packets then drops NAT replies or the client's FIN. A connection limit resets connections below the limit, clients hang behind synproxy, and DNAT to a VIP is not reversed.",
    fix: 'In NAT mode, set net.ipv4.vs.conntrack to 1. In other modes, accept the traffic of the VIP before the rule.',
    *checkNode(node, { lab }) {
      if (tracksConnections(node, lab)) return;
      for (const service of listKernelServices(node, lab))
        for (const { text, at } of listApplicableLines(node, service)) {
          const translatesToVip = splitTokens(/\bdnat\b.*/i.exec(text)?.[0] ?? '').includes(service.vip);
          const limits = /\bct count\b|--connlimit-above|\bsynproxy\b/i.test(text);
          if (dropsInvalid(text) || limits || translatesToVip)
            yield { at, message: `"${text}" misjudges balanced connections while net.ipv4.vs.conntrack is 0` };
        }
    },
  },
  'conntrack-conflict': {
    title: 'a firewall rule that breaks the tracked connections of IPVS',
    reason:
      'With net.ipv4.vs.conntrack set to 1, Linux 6.12 applies stateful rules to balanced connections. Masquerading then rewrites DR requests, and a flowtable takes NAT replies past IPVS. In DR and TUN mode the director sees no replies, so every packet after the SYN is invalid.',
    fix: 'Exclude the VIP from the rule, as with `ct original ip daddr != VIP`. In DR and TUN mode, `notrack` works too.',
    *checkNode(node, { lab }) {
      if (!tracksConnections(node, lab)) return;
      for (const service of listKernelServices(node, lab))
        for (const { text, at } of listApplicableLines(node, service)) {
          const hasAddressMatch = /[sd]addr | -[sd] |--vaddr /.test(text);
          const conflicts = requiresDirectorAsGateway(getForwardingPath(service))
            ? /\bflow (add|offload) @/.test(text)
            : dropsInvalid(text) ||
              /\bsynproxy\b/i.test(text) ||
              (isRoutedDirectly(service) && masqueradesServers(text, node, service));
          const message = `"${text}" breaks connections in ${service.mode} mode while net.ipv4.vs.conntrack is 1`;
          if (conflicts && !hasAddressMatch) yield { at, message };
        }
    },
  },
  'output-rerouted': {
    title: 'a mark or DSCP that is set on outgoing DR requests',
    reason:
      'If a rule in mangle OUTPUT or in a route chain changes the mark or DSCP of a packet, Linux 6.12 routes it again. A DR request still has the VIP as its destination, so it returns to the director, which refuses it.',
    fix: 'Move the rule to POSTROUTING or to a filter chain, or exclude the VIP.',
    *checkNode(node, { lab }) {
      for (const service of listKernelServices(node, lab).filter(isRoutedDirectly)) {
        let isRouteChain = false;
        for (const { text, at } of listApplicableLines(node, service)) {
          if (/\b(chain|hook)\b/.test(text)) isRouteChain = /type route hook output/.test(text);
          const pattern = isRouteChain ? /\b(mark|dscp) set\b/ : /-[AI] OUTPUT .*-j (MARK|DSCP|TOS)\b/;
          if (pattern.test(text) && !/[sd]addr | -[sd] |owner |skuid |sport /.test(text))
            yield { at, message: `"${text}" routes the requests of DR services back to the director` };
        }
      }
    },
  },
  'ipvs-defence': {
    title: 'a defence strategy of IPVS that is always on',
    reason:
      'The value 3 turns a defence on even if memory is not short (ipvs-sysctl.rst). drop_packet then drops one in `am_droprate` new flows. With secure_tcp, Linux 6.12 and 7.2 reset a NAT connection that stays unused for its first 120 s.',
    fix: 'Use the value 1, which turns the defence on only while memory is short.',
    *checkNode(node, { lab }) {
      const services = listKernelServices(node, lab);
      for (const key of services[0] ? findSysctls(node, /\.vs\.drop_packet$/, ALWAYS) : [])
        yield { at: ['sysctls', key], message: `${node.name} always drops a share of the new connections` };
      if (!services.some((s) => s.protocol === 'tcp' && requiresDirectorAsGateway(getForwardingPath(s)))) return;
      for (const key of findSysctls(node, /\.vs\.secure_tcp$/, ALWAYS))
        yield { at: ['sysctls', key], message: `${node.name} resets NAT connections that are not used within 120 s` };
    },
  },
} satisfies LintRules;

/** Lists the services that a node's kernel balances, once for each of their modes. */
function listKernelServices(node: LabNode, { services }: Lab): readonly VirtualService[] {
  return node.kind === 'director' && forwardsInKernel(node) ? services.flatMap(splitServiceByMode) : [];
}

function isRoutedDirectly(service: VirtualService): boolean {
  return requiresSharedLink(getForwardingPath(service));
}

function tracksConnections(node: LabNode, { services }: Lab): boolean {
  const isScripted = /^[^#\n]*(vs[./]conntrack ?= ?1|1"? *> *\S+vs\/conntrack)/m.test(readFileText(node.setup));
  return isScripted || enablesIpvsSysctl(node, 'conntrack') || services.some(({ masquerades }) => masquerades);
}

function dropsInvalid(rule: string): boolean {
  return /state\b.*\binvalid\b.*\b(drop|reject)\b/i.test(rule);
}

function masqueradesServers(rule: string, node: LabNode, { realServers }: VirtualService): boolean {
  const device = /(?:-o|oif|oifname) "?([\w.-]+)/.exec(rule)?.[1];
  return (
    /\bmasquerade\b/i.test(rule) &&
    realServers.some(({ address }) => !device || findEgressLink(node, address)?.name === device)
  );
}

function splitTokens(text: string): readonly string[] {
  return text.split(/[^\w.:]+|(?<=\.\d+):/);
}

/**
 * Lists the lines of a node's firewall and setup script that may apply to a service: those that name no other port, up to
 * the first that exempts it. A ruleset is only a part of the user's file, so its lines have no numbers.
 */
function listApplicableLines({ files, setup }: LabNode, { vip, port }: VirtualService) {
  const rulesets = Object.entries(files).flatMap(([path, file]) => (path.startsWith('/etc/firewall/') ? file : []));
  const lines = [...rulesets, ...(setup ? [setup] : [])].flatMap((file) =>
    readFileText(file)
      .split('\n')
      .map((line, i) => ({
        text: line.replace(/#.*/, '').trim(),
        at: file === setup ? { file: file.path, line: i + 1 } : ['firewall'],
      })),
  );
  const namesService = (text: string) => splitTokens(text).some((token) => token === vip || token === String(port));
  const end = lines.findIndex(
    ({ text }) => /\b(accept|notrack)\b/i.test(text) && !/state\b|\bsyn\b/i.test(text) && namesService(text),
  );
  return lines.slice(0, end < 0 ? undefined : end).filter(({ text }) => !/dports? /.test(text) || namesService(text));
}
