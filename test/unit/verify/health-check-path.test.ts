import { expect, it } from 'vitest';
import { getNode, getService } from '../../../src/core/model/lookup.ts';
import { buildHealthTrafficChecks } from '../../../src/verify/checks/health.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';
import { buildRecording, tcpPacket } from '../../support/recording.ts';

it('a tunnelled health check uses the tunnel address as its source and leaves through the underlying interface', () => {
  const lab = labFromYaml(`lab: x
segments: { wan: 10.21.0.0/24, inet: 10.99.0.0/24, far: 10.22.0.0/24 }
nodes:
  c: { kind: client, wan: 10.21.0.48 }
  lb:
    kind: director
    wan: 10.21.0.1
    inet: 10.99.0.1
    devices: { gre1: { gre: { local: 10.99.0.1, remote: 10.99.0.2 }, address: 10.250.0.1/30 } }
    routes: { 10.22.0.0/24: 10.250.0.2 }
  edge: { kind: switch, inet: 10.99.0.2, far: 10.22.0.254 }
  rs: { kind: realserver, far: 10.22.0.2, routes: { default: 10.22.0.254 } }
services:
  web: { vip: 10.21.0.100, port: 80, mode: nat, reals: { rs: 1 }, health: { tcp: 1s, interval: 1s } }
`);
  const iface = getNode(lab, 'lb').interfaces.find((i) => i.segment === 'inet');
  const tcp = { ...tcpPacket(1), segment: 'inet' };
  const packets = [
    { ...tcp, srcMac: iface?.mac ?? '', src: '10.250.0.1', srcPort: 9, dst: '10.22.0.2', dstPort: 80, ack: false },
    { ...tcp, srcMac: '', src: '10.22.0.2', srcPort: 80, dst: '10.250.0.1', dstPort: 9, ack: true },
  ];
  const recording = buildRecording(lab, { packets });
  expect(buildHealthTrafficChecks(lab, getService(lab, 'web'))[0]?.evaluate(recording)).toMatchObject({
    verdict: 'passed',
  });
});
