import { expect, it } from 'vitest';
import { withStandIns } from '../../../src/cluster/stand-ins.ts';
import { listNodeSuspects } from '../../../src/verify/diagnosis/node-settings.ts';
import type { NodeSnapshot } from '../../../src/verify/diagnosis/node-snapshot.ts';
import { importFixture } from '../../support/import-fixtures.ts';
import { renderVirtualServer } from '../../support/keepalived-configs.ts';

it('does not blame an idle stand-in that a script has stopped', () => {
  const imported = importFixture({ 'keepalived.conf': renderVirtualServer() });
  const lab = withStandIns(imported.lab, [{ kind: 'process', name: 'batch' }]);
  const sections = { programs: 'batch stopped\nkeepalived stopped\n' };
  const output = new Proxy(sections, { get: (target, key) => Reflect.get(target, key) ?? '' });
  const suspects = listNodeSuspects(lab, { node: 'lb1', differences: [], output } as unknown as NodeSnapshot);
  expect(suspects.filter(({ cause }) => cause === 'program').map(({ text }) => text)).toEqual([
    'keepalived is stopped',
  ]);
});
