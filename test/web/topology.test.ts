import { expect, it } from 'vitest';
import type { Diagram } from '../../src/report/page/data.ts';
import { buildDiagram } from '../../src/report/page/diagram.ts';
import { hideAbsentVips } from '../../web/components/badges.ts';
import { labFromYaml } from '../support/lab-fixtures.ts';

const VIPS = Array.from({ length: 200 }, (_, i) => `10.0.1.${i + 1}`);

function drawLab(vips: readonly string[], serverAddressCount = 1): Diagram {
  const services = vips.map((vip, i) => `  web${i}: { vip: ${vip}, port: 80, mode: dr, reals: { rs: 1 } }`);
  const lab = labFromYaml(`lab: x
segments: { lan: 10.0.0.0/16 }
nodes:
  lb: { kind: director, lan: 10.0.0.1 }
  c: { kind: client, lan: 10.0.0.9 }
  rs: { kind: realserver, lan: 10.0.2.1 }
services:
${services.join('\n')}
`);
  const addresses = Array.from({ length: serverAddressCount }, (_, i) => `10.0.2.${i + 1}`);
  const nodes = lab.nodes.map((node) => {
    if (node.name !== 'rs') return node;
    const interfaces = node.interfaces.map((link) => ({
      ...link,
      addresses: link.addresses.flatMap((own) => addresses.map((address) => ({ ...own, address }))),
    }));
    return { ...node, interfaces };
  });
  return buildDiagram({ ...lab, nodes });
}

function listLabels({ links, boxes }: Diagram, name: string): readonly string[] {
  const onLinks = links.filter(({ node }) => node === name).flatMap(({ labels }) => labels);
  const inBox = boxes.filter((box) => box.name === name).flatMap(({ lines }) => lines);
  return [...onLinks, ...inBox].map(({ text }) => text);
}

it('lists a few VIPs', () =>
  expect(listLabels(drawLab(VIPS.slice(0, 2)), 'lb')).toEqual(['10.0.0.1', 'VIP 10.0.1.1', 'VIP 10.0.1.2']));

it('counts many VIPs and addresses', () => {
  const diagram = drawLab(VIPS, 100);
  expect(listLabels(diagram, 'lb')).toEqual(['10.0.0.1', 'VIP 10.0.1.1 and 199 more']);
  expect(listLabels(diagram, 'rs')).toEqual(['10.0.2.1 and 99 more', 'VIP 10.0.1.1 and 199 more on lo']);
});

it.each([
  [['a', 'b'], ['VIP 10.0.1.1 and 199 more']],
  [['b'], ['VIP 10.0.1.151 and 49 more']],
  [[], []],
])('counts only the VIPs of the master of %j', (instances, labels) => {
  const instancesByVip = Object.fromEntries(VIPS.map((vip, i) => [vip, i < 150 ? 'a' : 'b']));
  const nodes = [{ name: 'lb', kind: 'director', state: 'running' }];
  const masters = instances.map((instance) => ({ instance, nodes: ['lb'] }));
  const diagram = hideAbsentVips(
    { picture: drawLab(VIPS), instancesByVip },
    { nodes, masters, tables: [], activeChanges: [] },
  );
  expect(listLabels(diagram, 'lb')).toEqual(['10.0.0.1', ...labels]);
});
