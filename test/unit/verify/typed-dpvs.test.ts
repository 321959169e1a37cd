import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { loadLab } from '../../../src/app/library/load-lab.ts';
import { findFault } from '../../../src/cluster/faults/enumerate.ts';
import { renderBlankTemplate, TEMPLATE_HA } from '../../../src/config/template.ts';
import { DRIVERS } from '../../../src/core/model/keywords.ts';
import { getNode } from '../../../src/core/model/lookup.ts';
import { parseSections } from '../../../src/deploy/machines/state.ts';
import { findMissingRoutes } from '../../../src/programs/dpvs/machine.ts';
import { listDpvsCommands } from '../../../src/programs/dpvs/state.ts';
import { loadTypedLab } from '../../support/machines.ts';

/** What dpvs-state.sh has printed on DPVS 1.10.2. */
const LISTINGS = parseSections(readFileSync('test/fixtures/dpvs/state.txt', 'utf8'));

function writeLabFile(yaml: string): string {
  const file = join(mkdtempSync(join(tmpdir(), 'typed-')), 'lab.yaml');
  writeFileSync(file, yaml);
  return file;
}

describe.each(DRIVERS)('the blank template for %s', (driver) => {
  it.each(TEMPLATE_HA)('has only blank nodes beside the client, with --ha %s', (ha) => {
    const { nodes } = loadLab(writeLabFile(renderBlankTemplate({ name: 'typed', arm: 'two', ha, driver })));
    expect(nodes.filter(({ isBlank }) => !isBlank)).toMatchObject([{ kind: 'client' }]);
    expect(nodes.some(({ kind }) => kind === 'switch')).toBe(['ospf', 'bgp'].includes(ha));
    expect(getNode({ nodes }, 'lb1').driver).toBe(driver);
  });
});

it('turns the state of DPVS into commands', () => expect(listDpvsCommands(LISTINGS)).toMatchSnapshot());

it('tests a pair that shares its LIPs, and warns of them', () => {
  const file = writeLabFile(`lab: typed
driver: dpvs
segments: { lan: 192.168.100.0/24, wan: [10.0.0.0/16, "fd00::/64"] }
nodes:
  client: { kind: client, wan: [10.0.0.48, "fd00::5"] }
  lb1: { kind: director, lan: none, wan: none, manual: true }
  lb2: { kind: director, lan: none, wan: none, manual: true }
  rs1: { kind: realserver, lan: 192.168.100.2, manual: true }
  rs2: { kind: realserver, lan: 192.168.100.3, manual: true }
`);
  const director = { units: { dpvs: undefined }, sections: { ...LISTINGS, 'data-plane': listDpvsCommands(LISTINGS) } };
  const lab = loadTypedLab(file, { lb1: director, lb2: director });
  expect(lab.findings).toContainEqual(
    expect.objectContaining({ verdict: 'warning', actual: expect.stringContaining('is also a LIP') }),
  );
  expect(lab.scenario.filter(({ kind }) => kind === 'contract')).toHaveLength(2);
});

describe('a typed DPVS director without addresses in the lab file', () => {
  const discover = () => {
    const file = writeLabFile(`lab: typed
driver: dpvs
segments: { lan: 192.168.100.0/24, wan: [10.0.0.0/16, "fd00::/64"] }
nodes:
  client: { kind: client, wan: [10.0.0.48, "fd00::5"] }
  lb: { kind: director, lan: none, wan: none, manual: true }
  rs1: { kind: realserver, lan: 192.168.100.2, manual: true }
  rs2: { kind: realserver, lan: 192.168.100.3, manual: true }
`);
    const sections = { ...LISTINGS, 'data-plane': listDpvsCommands(LISTINGS) };
    return loadTypedLab(file, { lb: { units: { dpvs: undefined }, sections } });
  };

  it('has the services of its table, with their LIPs and options', () =>
    expect(discover().services).toMatchObject([
      { vip: '10.0.0.100', mode: 'fnat', lips: ['192.168.100.200'], deny: ['10.5.0.0/16'] },
      { vip: 'fd00::1', lips: ['192.168.100.201'], synproxy: true, proxyProtocol: 'v2' },
    ]));

  it('cannot pass with an SNAT service that no host can test', () =>
    expect(discover().findings).toMatchObject([{ verdict: 'inconclusive', actual: expect.stringContaining('SNAT') }]));

  it.each([
    [[], /no route to 192.168.100.2/],
    [['192.168.100.0/24'], /^DPVS drops .* 192.168.100.1 has no route with scope kni_host$/],
    [['192.168.100.0/24', '192.168.100.1/32'], /^$/],
  ])('names what its health checks and servers lack with the routes %j', (routes, pattern) => {
    const ipv4 = routes.map((to) => `inet ${to} dev dpdk0\n`).join('');
    const kernel = [{ interface: 'dpdk0.kni', address: '192.168.100.1/24' }];
    expect(findMissingRoutes(loadLab('fnat-keepalived'), kernel, ['', '', ipv4, '']).join()).toMatch(pattern);
  });

  it('gets no fault that would empty DPVS', () => {
    const lab = discover();
    const faults = ['stop:lb/dpvs', 'kill:lb/dpvs', 'flush:lb', 'hang:lb/dpvs'];
    expect(faults.filter((text) => findFault(lab, text))).toEqual(['hang:lb/dpvs']);
    expect(lab.caveats?.untested?.join()).toContain('power-offs and reboots of blank nodes');
  });
});
