import { expect, it } from 'vitest';
import { declareStepChecks } from '../../../src/verify/steps/plan.ts';
import { importFixture } from '../../support/import-fixtures.ts';

const renderService = (port: number, method: string, server: string) => `virtual_server 10.0.0.100 ${port} {
  lb_algo rr
  lb_kind ${method}
  protocol TCP
  real_server ${server} ${port} {
    weight 1
  }
}
`;

it.each([
  ['has its gateway on the master', renderService(81, 'NAT', '10.0.1.3'), ['tcp80', 'tcp82']],
  ['replies directly', renderService(81, 'DR', '10.0.0.3'), ['tcp80', 'tcp81', 'tcp82']],
])('an imported failover checks every service that can survive it, if one %s', (_, service, expected) => {
  const renderConf = (priority: number) => `vrrp_instance VI_1 {
  interface eth0
  virtual_router_id 1
  priority ${priority}
  mcast_src_ip 10.0.1.${priority}
  virtual_ipaddress {
    10.0.0.100/24
  }
}
${renderService(80, 'DR', '10.0.0.2')}${service}${renderService(82, 'DR', '10.0.0.2')}`;
  const { lab } = importFixture({ 'master.conf': renderConf(100), 'backup.conf': renderConf(90) });
  const checks = lab.scenario.flatMap((step) => declareStepChecks(lab, step));
  const tested = checks.filter(({ id }) => ['failover.requests', 'expect.responds'].includes(id));
  expect([...new Set(tested.map(({ subject }) => subject))].sort()).toEqual(expected);
});
