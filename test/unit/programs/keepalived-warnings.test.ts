import { expect, it } from 'vitest';
import { getNode } from '../../../src/core/model/lookup.ts';
import { KEEPALIVED_CONFIG_LOG } from '../../../src/programs/keepalived/warnings.ts';
import { getCatalogueLab } from '../../support/loaded-once.ts';

it.each([
  ['(VI) Initial state master is incompatible with AH authentication - clearing', true],
  ['(VI) nopreempt is incompatible with priority 255. resetting nopreempt', false],
])('knows whether "%s" is harmless', (message, isHarmless) => {
  const node = getNode(getCatalogueLab('fnat-keepalived'), 'lb1');
  const lines = ['Starting Keepalived v2.3.3', message, 'Startup complete'].map(
    (line) => `keepalived: Sat Jan  2 08:00:00 2027: ${line}`,
  );
  expect(KEEPALIVED_CONFIG_LOG.read(node, lines).warnings).toMatchObject([{ message, isHarmless }]);
});
