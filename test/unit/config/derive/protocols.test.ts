import { describe, expect, it } from 'vitest';
import { collectLabSecrets } from '../../../../src/core/model/lab-secrets.ts';
import { getNode } from '../../../../src/core/model/lookup.ts';
import { importFixture } from '../../../support/import-fixtures.ts';
import { labFromYaml } from '../../../support/lab-fixtures.ts';

function renderVirtualServer(protocol: string, port: number, check = '', more = ''): string {
  return `virtual_server 10.40.0.100 ${port} {
  protocol ${protocol}
  lb_algo rr
  lb_kind DR
  ${more}
  real_server 10.40.0.21 ${port} {
    ${check}
  }
}
`;
}

const SSL_GET = 'SSL_GET {\nurl {\npath /\n}\n}';

describe('the app of a virtual server', () => {
  it.each([
    ['TCP', 21, '', 'ftp'],
    ['UDP', 21, '', 'http'],
    ['UDP', 443, '', 'http3'],
    ['UDP', 8443, SSL_GET, 'http3'],
    ['UDP', 8443, '', 'http'],
  ])('on %s port %d with the check %j is %s', (protocol, port, check, app) => {
    const { lab } = importFixture({ 'k.conf': renderVirtualServer(protocol, port, check) });
    expect(lab.services).toMatchObject([{ app }]);
  });

  it('has one nginx for HTTP/3 and its health check over TCP', () => {
    const { lab } = importFixture({ 'k.conf': renderVirtualServer('UDP', 443, SSL_GET) });
    expect(getNode(lab, 'rs1').responder).toBeUndefined();
  });

  it('is served by its sorry server too', () => {
    const { lab } = importFixture({
      'k.conf': renderVirtualServer('UDP', 443, SSL_GET, 'sorry_server 10.40.0.30 443'),
    });
    const sorry = getNode(lab, lab.services[0]?.sorry?.node ?? '');
    expect(sorry.serve).toMatchObject([{ port: 443, protocol: 'http3' }]);
  });
});

describe('a server that the lab cannot run for FTP', () => {
  it('leaves a proxy in front of it untested', () => {
    const config = 'defaults\n  mode tcp\nlisten files\n  bind 10.40.0.100:21\n  server a 10.40.0.21:21\n';
    const { lab } = importFixture({ 'haproxy.cfg': config });
    expect(lab.findings?.map(({ actual }) => actual).join()).toMatch(
      /data connections of FTP depend on the servers' settings/,
    );
  });
});

it('redacts the password of an FTP user', () => {
  const lab = labFromYaml(`lab: t
segments: { lan: 10.0.0.0/24 }
nodes:
  client: { kind: client, lan: 10.0.0.9 }
  lb: { kind: director, lan: 10.0.0.1 }
  rs1: { kind: realserver, lan: 10.0.0.2 }
services:
  files: { vip: 10.0.0.100, port: 21, mode: dr, reals: { rs1: 1 }, ftp: { user: "alice:Tr0ub4dor3" } }
`);
  expect(collectLabSecrets(lab).redact('PASS Tr0ub4dor3')).not.toContain('Tr0ub4dor3');
});
