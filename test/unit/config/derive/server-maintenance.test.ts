import { expect, it } from 'vitest';
import { listStepFaults } from '../../../../src/core/model/step.ts';
import { importFixture } from '../../../support/import-fixtures.ts';
import { renderInstance, renderPair } from '../../../support/keepalived-configs.ts';

it.each([
  ['another machine has a server too', '10.41.0.22:8000', ['drain', 'unhealthy']],
  ['it has all servers of a backend', '10.41.0.21:8001', []],
])('takes a machine out of a proxy only if that leaves a server: %s', (_, endpoint, kinds) => {
  const servers = `  server one 10.41.0.21:8000 check\n  server two ${endpoint} check\n`;
  const { lab, warnings } = importFixture({
    ...renderPair((priority) => renderInstance(priority)),
    'haproxy.cfg': `listen web\n  mode http\n  bind 10.40.0.100:80\n${servers}`,
  });
  const faultKinds = lab.scenario.flatMap(listStepFaults).map(({ kind }) => kind);
  expect(faultKinds.filter((kind) => kind === 'drain' || kind === 'unhealthy')).toEqual(kinds);
  expect(warnings.some((text) => text.includes('a drained or unhealthy server'))).toBe(kinds.length === 0);
});
