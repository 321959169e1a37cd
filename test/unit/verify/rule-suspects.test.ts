import { expect, it } from 'vitest';
import { listNodeSuspects } from '../../../src/verify/diagnosis/node-settings.ts';
import type { NodeSnapshot } from '../../../src/verify/diagnosis/node-snapshot.ts';
import { importFixture } from '../../support/import-fixtures.ts';
import { renderVirtualServer } from '../../support/keepalived-configs.ts';

function findCorrections(isBlank: boolean): readonly (string | undefined)[] {
  const { lab } = importFixture({ 'keepalived.conf': renderVirtualServer() });
  const nodes = lab.nodes.map((node) => (isBlank ? { ...node, isBlank } : node));
  const output = new Proxy(
    { rules: '100:\tfrom 10.0.0.0/24 lookup 200' },
    { get: (o, key) => Reflect.get(o, key) ?? '' },
  );
  const snapshot = { node: 'rs1', differences: [], output } as unknown as NodeSnapshot;
  const suspects = listNodeSuspects({ ...lab, nodes }, snapshot).filter(({ text }) => text.includes('routing rule'));
  return suspects.map(({ correction }) => correction?.description);
}

it('names the routing rule that a fix deletes', () => {
  expect(findCorrections(false)).toEqual(['delete the routing rule "from 10.0.0.0/24 lookup 200"']);
});

it("does not advise deleting a machine's own routing rule", () => {
  expect(findCorrections(true)).toEqual([undefined]);
});
