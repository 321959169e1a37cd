import { expect, it } from 'vitest';
import { runLabOk } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const NAME = 'ecmp-weighted';

setUpLabSuite('route-walk', (name) => name === NAME);

it("lab explain and lab graph follow the kernels' routes of a running lab", async () => {
  const describe = async (command: string) => (await runLabOk([command, NAME])).stdout.replaceAll(/\s+/g, ' ');
  expect(await describe('explain')).toContain('client → switch → lb1 or lb2');
  await runLabOk(['up', NAME]);
  const route = 'ip route add 198.51.100.7 nexthop via 10.20.0.11 weight 1 nexthop via 10.20.0.12 weight 4';
  await runLabOk(['exec', NAME, 'switch', '--', ...route.split(' ')]);
  for (const command of ['explain', 'graph'])
    expect(await describe(command)).toContain('client → switch → lb1 (20%) or lb2 (80%)');
  await runLabOk(['down', NAME]);
});
