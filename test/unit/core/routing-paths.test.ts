import { describe, expect, it } from 'vitest';
import { buildMeasurementStep } from '../../../src/app/library/measurement.ts';
import { parseLabSource } from '../../../src/config/source.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getEgressLinkOrFirst, getNode, getService, getServiceClients } from '../../../src/core/model/lookup.ts';
import { findReturnPathDirectors, findSourceAddress } from '../../../src/core/model/routing.ts';
import { buildGraph } from '../../../src/report/graph/graph.ts';
import { declareStepChecks } from '../../../src/verify/steps/plan.ts';
import { NO_FILES } from '../../support/lab-fixtures.ts';
import { resolveLab } from '../../support/resolve-lab.ts';

function parseYaml(text: string): Lab {
  const source = parseLabSource('lab.yaml', Buffer.from(text));
  const lab = source.ok ? resolveLab(source.value, NO_FILES) : source;
  if (!lab.ok) throw new Error(JSON.stringify(lab.error));
  return lab.value;
}

/** Builds a two-segment lab. `lan` has a real server with the given routes, and a router at 10.30.0.254. */
function twoSegmentLab(routes: string, vrrp = '', extraNodes = ''): Lab {
  return parseYaml(`lab: way
segments: { dmz: 10.20.0.0/24, lan: 10.30.0.0/24 }
nodes:
  client: { kind: client, dmz: 10.20.0.48 }
  lb: { kind: director, dmz: 10.20.0.11, lan: 10.30.0.11 }
  lb2: { kind: director, dmz: 10.20.0.12, lan: 10.30.0.12 }
  gw: { kind: switch, dmz: 10.20.0.254, lan: 10.30.0.254 }
  rs: { kind: realserver, lan: 10.30.0.2, routes: ${routes} }
${extraNodes}services:
  web: { vip: 10.20.0.100, port: 80, mode: dr, reals: { rs: 1 } }
vrrp:
  OUT: { on: dmz, id: 1, priorities: { lb: 100, lb2: 80 }, addresses: [web] }
${vrrp}`);
}

const gateways = (lab: Lab) => findReturnPathDirectors(lab, getService(lab, 'web'), 'rs');

describe('the return path from a real server', () => {
  it('includes a director that is the gateway', () => {
    expect(gateways(twoSegmentLab('{ default: 10.30.0.11 }'))).toEqual(['lb']);
    expect(gateways(twoSegmentLab('{ 10.20.0.0/24: 10.30.0.12, default: 10.30.0.254 }'))).toEqual(['lb2']);
  });

  it('includes every director that can hold the gateway address through VRRP', () => {
    const innerInstance = '  IN: { on: lan, id: 2, priorities: { lb: 100, lb2: 80 }, addresses: [10.30.0.1] }';
    expect(gateways(twoSegmentLab('{ default: 10.30.0.1 }', innerInstance))).toEqual(['lb', 'lb2']);
  });

  it('includes no director if the most specific route points elsewhere', () => {
    expect(gateways(twoSegmentLab('{ default: 10.30.0.254 }'))).toEqual([]);
    expect(gateways(twoSegmentLab('{ 10.20.0.0/24: 10.30.0.254, default: 10.30.0.11 }'))).toEqual([]);
    expect(gateways(twoSegmentLab('{ 10.20.0.48: blackhole, default: 10.30.0.11 }'))).toEqual([]);
  });

  it('is followed through other nodes', () => {
    const viaHop = '{ default: 10.30.0.200 }';
    const hop = (to: string) => `  hop: { kind: host, lan: 10.30.0.200, routes: { default: ${to} } }\n`;
    expect(gateways(twoSegmentLab(viaHop, '', hop('10.30.0.11')))).toEqual(['lb']);
    expect(gateways(twoSegmentLab(viaHop, '', hop('10.30.0.254')))).toEqual([]);
    // A routing loop.
    expect(gateways(twoSegmentLab(viaHop, '', hop('10.30.0.2')))).toEqual([]);
  });

  it("counts as direct on the client's subnet, even if a route makes a detour", () => {
    const lab = parseYaml(`lab: way
segments: { lan: 10.20.0.0/24 }
nodes:
  client: { kind: client, lan: 10.20.0.48 }
  lb: { kind: director, lan: 10.20.0.11 }
  rs: { kind: realserver, lan: 10.20.0.2, routes: { 10.20.0.48: 10.20.0.11 } }
services:
  web: { vip: 10.20.0.100, port: 80, mode: dr, reals: { rs: 1 } }
`);
    expect(gateways(lab)).toEqual([]);
  });
});

describe('the clients of a service', () => {
  const branchLab = (office = '') =>
    parseYaml(`lab: way
segments: { office: 10.1.0.0/24, branch: 10.2.0.0/24, dc: 10.3.0.0/24 }
nodes:
  a: { kind: client, office: 10.1.0.48${office} }
  b: { kind: client, branch: 10.2.0.48 }
  lb: { kind: director, office: 10.1.0.11, branch: 10.2.0.11, dc: 10.3.0.11 }
  rs: { kind: realserver, office: 10.1.0.2, branch: 10.2.0.2, dc: 10.3.0.2 }
services:
  one: { vip: 10.1.0.100, port: 80, mode: dr, reals: { rs: { weight: 1, address: 10.1.0.2 } } }
  two: { vip: 10.2.0.100, port: 80, mode: dr, reals: { rs: { weight: 1, address: 10.2.0.2 } } }
  far: { vip: 10.3.0.100, port: 80, mode: dr, reals: { rs: { weight: 1, address: 10.3.0.2 } } }
`);
  const clientNames = (office: string) => {
    const lab = branchLab(office);
    return lab.services.map((s) => getServiceClients(lab, s).map((n) => n.name));
  };
  it('are those with a route to the VIP, or all clients if none has one', () => {
    expect(clientNames('')).toEqual([['a'], ['b'], ['a', 'b']]);
    expect(clientNames(', routes: { default: 10.1.0.254 }')).toEqual([['a'], ['a', 'b'], ['a']]);
  });
  it('are used in measurements and diagrams', () => {
    const lab = branchLab();
    expect(buildMeasurementStep(lab, { fault: 'stop:rs', runs: 1, flows: 1, service: 'two' }).clients).toEqual(['b']);
    expect(buildGraph(lab).paths.map((p) => p.request.split(' ')[0])).toEqual(['a', 'b', 'a']);
  });
  it('test persistence from the source address of their route to the VIP', () => {
    const lab = parseYaml(`lab: way
segments: { mgmt: 10.9.0.0/24, wan: 10.2.0.0/24, dc: 10.3.0.0/24 }
nodes:
  pc: { kind: client, mgmt: 10.9.0.48, wan: [10.2.0.48, 10.2.0.49], routes: { default: 10.2.0.1 } }
  gw: { kind: switch, wan: 10.2.0.1, dc: 10.3.0.1 }
  lb: { kind: director, dc: 10.3.0.11 }
  rs: { kind: realserver, dc: 10.3.0.2 }
services:
  web: { vip: 10.3.0.100, port: 80, mode: dr, reals: { rs: 1 }, persistence: { time: 5s, mask: 24 } }
`);
    const expectations = declareStepChecks(lab, { kind: 'persistence', service: 'web' }).map((p) => p.expected);
    expect(expectations).toContain('10.2.0.49 is in the same /24 as 10.2.0.48 and gets the same real server');
  });
});

describe('interface and client selection', () => {
  const lab = parseYaml(`lab: way
segments: { office: 10.1.0.0/24, wan: 10.2.0.0/24, dc: 10.3.0.0/24, far: 10.4.0.0/24 }
nodes:
  pc: { kind: client, office: 10.1.0.48, wan: 10.2.0.48, routes: { default: 10.2.0.1 } }
  gw: { kind: switch, wan: 10.2.0.1, dc: 10.3.0.1 }
  lb: { kind: director, dc: 10.3.0.11, far: 10.4.0.11, routes: { default: 10.3.0.1, 10.5.0.0/24: 10.4.0.1 } }
  rs: { kind: realserver, dc: 10.3.0.2 }
services:
  web: { vip: 10.3.0.100, port: 80, mode: dr, reals: { rs: 1 } }
`);
  it('uses the interface and source address of the matching route', () => {
    expect(getEgressLinkOrFirst(getNode(lab, 'lb'), '10.5.0.2').name).toBe('eth1');
    expect(findSourceAddress(getNode(lab, 'pc'), getService(lab, 'web').vip)).toBe('10.2.0.48');
  });
  it('includes a client that cannot reach any VIP, so that the contract exposes it', () => {
    const lab = parseYaml(`lab: way
segments: { office: 10.1.0.0/24, branch: 10.2.0.0/24 }
nodes:
  a: { kind: client, office: 10.1.0.48 }
  lost: { kind: client, branch: 10.2.0.48 }
  lb: { kind: director, office: 10.1.0.11 }
  rs: { kind: realserver, office: 10.1.0.2 }
services:
  one: { vip: 10.1.0.100, port: 80, mode: dr, reals: { rs: 1 } }
`);
    const checks = declareStepChecks(lab, { kind: 'contract', service: 'one' });
    expect(checks.filter((c) => c.id === 'service.clients').map((c) => c.expected)).toEqual([
      'the service responds to every request from lost as well as a',
    ]);
  });
});
