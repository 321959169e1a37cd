import { isHaproxyConfig } from '../proxy/haproxy.ts';
import { isNginxConfig } from '../proxy/nginx.ts';
import type { ProxyProgram } from '../proxy/proxy-config.ts';
import { containsIpvsadmRules } from './read-rules.ts';

const FOREIGN_FORMATS: readonly (readonly [description: string, pattern: RegExp])[] = [
  ['an ldirectord.cf', /^virtual6?[ \t]*=/m],
  ['a Piranha lvs.cf', /^(serial_no|primary)[ \t]*=/m],
  ['a YAML document', /^(apiVersion|kind):[ \t]/m],
];

/** Names the format of a file that `lab import` cannot read, or returns undefined if it may be able to. */
export function describeForeignFormat(text: string): string | undefined {
  if (/^(frr (version|defaults)|router (bgp|ospf))\b/m.test(text))
    return 'this is a frr.conf, from which no topology can be inferred; name it in `frr` of a director or switch in a lab file';
  if (/^[^#!\n]*<%/m.test(text))
    return 'this is an ERB template, not a configuration; import the rendered file instead';
  const [description] = FOREIGN_FORMATS.find(([, pattern]) => pattern.test(text)) ?? [];
  return (
    description &&
    `this is ${description}; lvslab reads keepalived.conf, haproxy.cfg, nginx.conf and ipvsadm rules. To add other software to a lab, see \`lab docs import\``
  );
}

export function detectProxyProgram(text: string): ProxyProgram | undefined {
  if (isKeepalivedConfig(text)) return undefined;
  if (isHaproxyConfig(text)) return 'haproxy';
  return isNginxConfig(text) ? 'nginx' : undefined;
}

function isKeepalivedConfig(text: string): boolean {
  return /^[^#!\n]*\b(vrrp_instance|virtual_server|global_defs)\b/m.test(text);
}

/** Returns whether a text is the configuration of a load balancer. */
export function isBalancerConfig(text: string): boolean {
  return isKeepalivedConfig(text) || containsIpvsadmRules(text) || detectProxyProgram(text) !== undefined;
}
