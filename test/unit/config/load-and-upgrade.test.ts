import { expect, it } from 'vitest';
import { getNode } from '../../../src/core/model/lookup.ts';
import { getNodeImage } from '../../../src/deploy/kernels/choose-kernels.ts';
import { NODE_IMAGE } from '../../../src/nodes/images/images.ts';
import { collectLabErrors, labFromYaml } from '../../support/lab-fixtures.ts';

const renderLab = ({ step = '{ contract: web }', lb1 = '', rs = '', top = '' }) => `lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  c: { kind: client, lan: 10.0.0.9 }
  lb1: { kind: director, lan: 10.0.0.1${lb1} }
  lb2: { kind: director, lan: 10.0.0.2 }
  rs: { kind: realserver, lan: 10.0.0.3${rs} }
services:
  web: { vip: 10.0.0.100, port: 80, mode: dr, reals: { rs: 1 } }
  echo: { vip: 10.0.0.100, port: 7, protocol: udp, mode: dr, reals: { rs: 1 } }
vrrp:
  V: { on: lan, id: 1, priorities: { lb1: 9, lb2: 8 }, addresses: [web] }
scenario: [${step}]
${top}`;

it.each([
  [{ step: '{ load: echo }' }, 'choose an HTTP service'],
  [{ step: '{ fault: { inject: kill:lb1, service: echo, load: true } }' }, 'choose an HTTP service'],
  [{ step: '{ load: webs }' }, 'did you mean "web"'],
  [{ step: '{ load: { service: web, rate: 2, connections: 4 } }' }, 'raise the rate'],
  [{ step: '{ load: { service: web, rate: 2000, duration: 1m } }' }, 'lower the rate or the duration'],
  [{ step: '{ upgrade: { node: rs, keepalived: image } }' }, 'director'],
  [{ step: '{ upgrade: { node: lb1, keepalived: 2.3 } }' }, 'a quoted version'],
  [{ step: '{ upgrade: { node: lb1, keepalived: image } }', top: 'driver: dpvs' }, 'the keepalived of its own build'],
  [{ rs: ', builds: { keepalived: "2.2.7" }' }, 'it is not a director'],
])('rejects %j', (parts, message) => {
  expect(collectLabErrors(renderLab(parts))).toEqual([expect.stringContaining(message)]);
});

it("prefers a director's own keepalived to that of the lab", () => {
  const getImages = (version: string) => {
    const lb1 = `, builds: { keepalived: "${version}" }`;
    const lab = labFromYaml(renderLab({ lb1, top: 'builds: { keepalived: "2.2.7" }' }));
    return ['lb1', 'lb2'].map((name) => getNodeImage(lab, getNode(lab, name), 'host'));
  };
  expect(getImages('2.3.4').map((image) => image.source?.arguments?.['VERSION'])).toEqual(['2.3.4', '2.2.7']);
  expect(getImages('image')[0]).toBe(NODE_IMAGE);
});
