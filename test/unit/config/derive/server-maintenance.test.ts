import { expect, it } from 'vitest';
import { listStepFaults } from '../../../../src/core/model/step.ts';
import { importFixture } from '../../../support/import-fixtures.ts';
import { renderInstance, renderPair } from '../../../support/keepalived-configs.ts';

it.each([
  ['a machine, if another has a server too', '10.41.0.22:8000', ['drain:rs2', 'unhealthy:rs2']],
  ['one port, if a machine has all servers', '10.41.0.21:8001', ['drain:rs1=8001', 'unhealthy:rs1=8001']],
])('takes %s, out of a proxy', (_, endpoint, expected) => {
  const servers = `  server one 10.41.0.21:8000 check\n  server two ${endpoint} check\n`;
  const { lab } = importFixture({
    ...renderPair((priority) => renderInstance(priority)),
    'haproxy.cfg': `listen web\n  mode http\n  bind 10.40.0.100:80\n${servers}`,
  });
  const removals = lab.scenario.flatMap(listStepFaults).filter(({ kind }) => ['drain', 'unhealthy'].includes(kind));
  expect(removals.map(({ text }) => text)).toEqual(expected);
});

it('says that it takes no server out if each is the only one of a backend', () => {
  const config = `
frontend web
  mode http
  bind 10.40.0.100:80
  use_backend api if { path_beg /api }
  use_backend media if { path_beg /media }
  default_backend pages
backend pages
  mode http
  server one 10.41.0.21:8000 check
  server two 10.41.0.22:8000 check
backend api
  mode http
  server one 10.41.0.21:8000 check
backend media
  mode http
  server two 10.41.0.22:8000 check
`;
  const { warnings } = importFixture({ ...renderPair((priority) => renderInstance(priority)), 'haproxy.cfg': config });
  expect(warnings.join('\n')).toContain('a drained or unhealthy server: each machine has all servers of a backend');
});
