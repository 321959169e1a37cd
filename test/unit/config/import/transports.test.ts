import { expect, it } from 'vitest';
import { importFixture } from '../../../support/import-fixtures.ts';
import { renderInstance } from '../../../support/keepalived-configs.ts';

const renderConf = (priority: number, checker: string) => `${renderInstance(priority)}
virtual_server 10.40.0.100 80 {
  lb_kind DR
  protocol TCP
  real_server 10.40.0.21 80 {
    ${checker} {
      url {
        path /
      }
    }
  }
}
`;

it.each([
  ['SSL_GET', []],
  ['HTTP_GET', [{ verdict: 'failed', node: 'lb1' }]],
])('compares an SSL_GET with the %s of the backup', (checker, findings) => {
  const { lab } = importFixture({ 'a/k.conf': renderConf(100, 'SSL_GET'), 'b/k.conf': renderConf(90, checker) });
  expect(lab.findings?.filter(({ subject }) => subject === 'backend protocol')).toMatchObject(findings);
});
