import { expect, it } from 'vitest';
import type { CheckResult } from '../../../../src/core/events.ts';
import { getNode } from '../../../../src/core/model/lookup.ts';
import { toProgramFiles } from '../../../../src/programs/common/syntax.ts';
import { nginx } from '../../../../src/programs/nginx/index.ts';
import { excuseInventedParts } from '../../../../src/verify/checks/invented-parts.ts';
import { importFixture } from '../../../support/import-fixtures.ts';
import { renderInstance, renderVirtualServer } from '../../../support/keepalived-configs.ts';

const CONF = renderInstance(100) + renderVirtualServer();

it.each([
  ['common.conf', '/etc/keepalived/common.conf'],
  ['conf.d/*.conf', '/etc/keepalived/conf.d/stand-in.conf'],
])('gives keepalived an empty file for the missing include %s, and is inconclusive', (pattern, path) => {
  const { lab } = importFixture({ 'keepalived.conf': `include ${pattern}\n${CONF}` });
  expect(lab.findings).toMatchObject([{ subject: `include ${pattern}`, verdict: 'inconclusive' }]);
  expect(getNode(lab, 'lb1').files[path]?.base64).toBe('');
});

it('does not blame the files for what a missing include may define', () => {
  const failure = { id: 'configuration.clean', verdict: 'failed', actual: 'script chk not found' } as CheckResult;
  const judge = (text: string) => excuseInventedParts(failure, importFixture({ 'keepalived.conf': text }).lab, []);
  expect(judge(`include scripts.conf\n${CONF}`)).toMatchObject({
    verdict: 'inconclusive',
    actual: 'script chk not found; this may be due to the absence of /etc/keepalived/scripts.conf',
  });
  expect(judge(CONF).verdict).toBe('failed');
});

it('does not load rules that include a missing file, which nft would refuse', () => {
  const rules =
    'include "/etc/nftables/defs.nft"\ntable inet filter {\n  chain input {\n    ip saddr $bad drop\n  }\n}\n';
  const { lab } = importFixture({ 'keepalived.conf': CONF, 'nftables.conf': rules });
  expect(lab.findings).toMatchObject([{ subject: 'firewall', verdict: 'inconclusive' }]);
  expect(getNode(lab, 'lb1').hasFirewall).toBeUndefined();
});

it('loads rules whose wildcard matches nothing, as nft does', () => {
  const rules =
    'include "/etc/nftables.d/*.nft"\ntable inet filter {\n  chain input {\n    tcp dport 80 drop\n  }\n}\n';
  const { lab } = importFixture({ 'keepalived.conf': CONF, 'nftables.conf': rules });
  expect(lab.findings).toMatchObject([{ subject: 'firewall', verdict: 'inconclusive' }]);
  expect(getNode(lab, 'lb1').hasFirewall).toBe(true);
});

it.each([
  ['unknown log format "mine"', {}, ['/etc/nginx/conf.d/*.conf']],
  ['unknown log format "mine"', { '/etc/nginx/conf.d/a.conf': '' }, []],
  ['unknown directive "lisen"', {}, []],
])(
  'suspects the wildcards of nginx only if they match nothing and a name is undefined: %#',
  (error, others, expected) => {
    const files = { '/etc/nginx/nginx.conf': 'include modules/*.conf;\nhttp { include conf.d/*.conf; }', ...others };
    expect(nginx.findAbsentDefinitions?.([error], toProgramFiles({ name: 'lb1' }, files))).toEqual(expected);
  },
);
