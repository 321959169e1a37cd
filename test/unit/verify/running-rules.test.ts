import { describe, expect, it } from 'vitest';
import { parseRunningRules } from '../../../src/verify/actions/running-rules.ts';
import { listRuleDifferences } from '../../../src/verify/checks/running-rules.ts';
import { importFixture } from '../../support/import-fixtures.ts';
import { renderManyVips } from '../../support/keepalived-configs.ts';

const { lab } = importFixture(renderManyVips(12));
const VIPS = lab.services.map(({ vip }) => vip);

/** Lists the VIPs of the services that the rules set apart from their class. */
function listOddVips(output: string): readonly string[] {
  const rules = parseRunningRules('lb1', output);
  return listRuleDifferences(lab, lab.services, rules).map(({ service }) => service.vip);
}

const renderLimit = (vip: string) =>
  `ip daddr ${vip} limit rate 10/second burst 5 packets ${vip === '10.40.0.104' ? 'drop' : 'accept'}`;
const OTHER_VIPS = VIPS.filter((vip) => vip !== '10.40.0.104');
const renderAccept = (vip: string) => `-A INPUT -d ${vip}/32 -j ACCEPT`;
const SERVERS = lab.services.flatMap(({ realServers }) => realServers.map(({ address }) => address));
const renderRoutes = (servers: readonly string[]) => servers.map((server) => `${server} dev eth0 mtu 1400`).join('\n');
const renderSet = (name: string, vips: readonly string[]) =>
  `table ip t {\n\tset ${name} {\n\t\ttype ipv4_addr\n\t\telements = { ${vips.join(',\n\t\t\t     ')} }\n\t}\n}\n`;

describe('the rules of a running node', () => {
  it.each([
    ['a rule of iptables', '-A INPUT -d 10.40.0.104/32 -p tcp -m length --length 1000:65535 -j DROP'],
    ['a member of a set of nftables', renderSet('all', VIPS) + renderSet('limited', ['10.40.0.104'])],
    ['a member of an IP set', 'add limited 10.40.0.104'],
    ['a route to a server', '10.40.0.29 dev eth0 scope link mtu 1400'],
    ['a rule for the port of a server', '-A OUTPUT -d 10.40.0.29/32 -p tcp --dport 80 -m length --length 1000 -j DROP'],
    ['a route that only one server lacks', renderRoutes(SERVERS.filter((server) => server !== '10.40.0.29'))],
    ['another verdict', VIPS.map(renderLimit).join('\n')],
    [
      'a rule behind the one that drops the rest',
      [...OTHER_VIPS.map(renderAccept), '-A INPUT -j DROP', renderAccept('10.40.0.104')].join('\n'),
    ],
    ['a policy rule', '32765:\tfrom 10.40.0.104 lookup 7'],
    ['a traffic filter', 'filter protocol ip pref 1 u32 fh 800::800 flowid 1:1\n  match IP dst 10.40.0.104/32\n'],
  ])('set a service apart with %s', (_, output) => {
    expect(listOddVips(output)).toEqual(['10.40.0.104']);
  });

  it('set apart the services inside a range', () => {
    const rule = '-A INPUT -m iprange --dst-range 10.40.0.103-10.40.0.105 -j DROP';
    expect(listOddVips(rule)).toEqual(['10.40.0.103', '10.40.0.104', '10.40.0.105']);
  });

  it.each([
    ['a set over several lines', renderSet('vips', VIPS)],
    ['routes with their own next hop IDs', VIPS.map((vip, i) => `${vip} nhid ${20 + i} dev eth0 proto bgp`).join('\n')],
    ['a set that the traffic fills', renderSet('seen', ['10.40.0.104']).replace('elements', 'flags dynamic\nelements')],
    ['a rule for each VIP', [...VIPS.map(renderAccept), '-A INPUT -j DROP'].join('\n')],
    ['numbered policy rules', VIPS.map((vip, i) => `${100 + i}:\tfrom ${vip} lookup 7`).join('\n')],
  ])('set none apart with %s', (_, output) => {
    expect(listOddVips(output)).toEqual([]);
  });
});
