// A proxy that listens on a VRRP address needs ip_nonlocal_bind (ip(7)). A host's folder without sysctl files does not say whether it is set.

import { getCommandEffects } from '../../cluster/script-effects.ts';
import type { LabNode } from '../../core/model/node.ts';
import { type Address, includesAddress } from '../../core/net/cidr.ts';
import type { DeriveContext } from './context.ts';

/**
 * Returns the commands that let the proxy of such a host start, so that the rest is tested. The test then cannot pass.
 * @param addresses The addresses on which the proxy listens, and that the node does not have at boot.
 */
export function supplyNonlocalBind(
  node: LabNode,
  program: string,
  addresses: readonly Address[],
  { hosts, cluster, notes }: DeriveContext,
): readonly string[] {
  const host = hosts.get(node.name);
  const [file] = host?.programs.get(program) ?? [];
  const [vip] = addresses;
  if (!host || !file || !vip || host.sysctlFiles.length > 0 || host.bootCode.includes('ip_nonlocal_bind')) return [];
  const hooks = cluster.directors.find(({ name }) => name === node.name)?.config.programs ?? [];
  const followsMaster = hooks.some(({ statement }) =>
    getCommandEffects(node, statement.tokens[1]).switchedProxies?.includes(program),
  );
  const bindsAnyAddress = /^\s*bind\s[^#\n]*\btransparent\b/m.test(file.text);
  const areFloating = addresses.every((address) => includesAddress(cluster.vips, address));
  if (followsMaster || bindsAnyAddress || !areFloating) return [];

  const settings = [...new Set(addresses.map(({ family }) => `net.ipv${family}.ip_nonlocal_bind=1`))];
  const description = settings.join(' and ');
  const line = 1 + file.text.split('\n').findIndex((text) => text.includes(vip.text));
  const text = `${program} cannot listen on ${vip.text} without ${description}, and the folder has no sysctl file; the lab has set it, so check that your machine does too`;
  notes.omit({ file: file.path, line: Math.max(1, line) }, text, 'sysctl ip_nonlocal_bind');
  notes.invent(undefined, { kind: 'setting', description: `the directors have ${description}` });
  return [`sysctl -qw ${settings.join(' ')}`];
}
