import { describe, expect, it } from 'vitest';
import { createRuleDescriber } from '../../../src/config/derive/mentions.ts';
import { parseRunningRules } from '../../../src/verify/actions/running-rules.ts';
import { importFixture } from '../../support/import-fixtures.ts';
import { renderManyVips } from '../../support/keepalived-configs.ts';

const { lab } = importFixture(renderManyVips(12));
const VIPS = lab.services.map(({ vip }) => vip);

/** Lists the VIPs of the services to which other rules apply than to the first. */
function listOddVips(output: string): readonly string[] {
  const rules = parseRunningRules(output).map((text) => ({ node: 'lb1', text }));
  const describeRules = createRuleDescriber(lab, rules);
  const keys = lab.services.map((service) => describeRules(service).join());
  return VIPS.filter((_, i) => keys[i] !== keys[0]);
}

const renderSet = (name: string, vips: readonly string[]) =>
  `table ip t {\n\tset ${name} {\n\t\ttype ipv4_addr\n\t\telements = { ${vips.join(',\n\t\t\t     ')} }\n\t}\n}\n`;

describe('the rules of a running node', () => {
  it.each([
    ['a rule of iptables', '-A INPUT -d 10.40.0.104/32 -p tcp -m length --length 1000:65535 -j DROP'],
    ['a member of a set of nftables', renderSet('all', VIPS) + renderSet('limited', ['10.40.0.104'])],
    ['a member of an IP set', 'add limited 10.40.0.104'],
    ['a route to a server', '10.40.0.29 dev eth0 scope link mtu 1400'],
    ['a policy rule', '32765:\tfrom 10.40.0.104 lookup 7'],
    ['a traffic filter', 'filter protocol ip pref 1 u32 fh 800::800 flowid 1:1\n  match IP dst 10.40.0.104/32\n'],
  ])('set a service apart with %s', (_, output) => {
    expect(listOddVips(output)).toEqual(['10.40.0.104']);
  });

  it.each([
    ['a set over several lines', renderSet('vips', VIPS)],
    ['routes with their own next hop IDs', VIPS.map((vip, i) => `${vip} nhid ${20 + i} dev eth0 proto bgp`).join('\n')],
    ['numbered policy rules', VIPS.map((vip, i) => `${100 + i}:\tfrom ${vip} lookup 7`).join('\n')],
  ])('set none apart with %s', (_, output) => {
    expect(listOddVips(output)).toEqual([]);
  });
});
