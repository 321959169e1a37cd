import { expect, it } from 'vitest';
import { parseTypedRoutes } from '../../../src/app/library/typed-routes.ts';
import { getNode } from '../../../src/core/model/lookup.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';

const LAB = `lab: routes
segments: { lan: 10.0.0.0/24 }
nodes:
  client: { kind: client, lan: 10.0.0.9, routes: { default: 10.0.0.1, 10.2.0.1/32: lan } }
  gw: { kind: switch, lan: 10.0.0.1 }
  gw2: { kind: switch, lan: 10.0.0.2 }
`;

it.each([
  ['no declared route', { dst: 'default', gateway: '10.0.0.1', dev: 'eth0' }, []],
  ['no declared route to a link', { dst: '10.2.0.1', dev: 'eth0' }, []],
  ['a replaced route', { dst: '10.2.0.1', gateway: '10.0.0.2' }, [{ to: '10.2.0.1/32', nextHop: '10.0.0.2' }]],
  ['a route to a link', { dst: '10.1.0.1', dev: 'eth0' }, [{ to: '10.1.0.1', nextHop: 'eth0' }]],
  [
    'several gateways',
    { dst: 'default', nexthops: [{ gateway: '10.0.0.1' }, { gateway: '10.0.0.2' }] },
    [{ to: 'default', nextHop: ['10.0.0.1', '10.0.0.2'] }],
  ],
  ['no gateway that the saved node could not reach', { dst: '10.1.0.1', gateway: '10.9.0.1' }, [{ to: '10.1.0.1' }]],
  ['no device that the saved node would lack', { dst: '10.1.0.1', dev: 'tun0' }, [{ to: '10.1.0.1' }]],
])('saves %s', (_, route, expected) =>
  expect(parseTypedRoutes(getNode(labFromYaml(LAB), 'client'), 4, JSON.stringify([route]))).toEqual(expected),
);
