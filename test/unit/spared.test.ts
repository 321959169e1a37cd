import { describe, expect, it } from 'vitest';
import { sparedBy } from '../../src/import/spared.ts';
import type { LabNode } from '../../src/model/node.ts';

const service = (head: string, server: string, more = '') =>
  `virtual_server ${head} {\n  protocol TCP\n  ${more}\n  real_server ${server} {\n    weight 1\n  }\n}\n`;
const WEB = service('10.0.0.100 80', '10.0.0.2 80');
const MORE = service('10.0.0.100 81', '10.0.0.2 81');
const node = (files: Readonly<Record<string, string>> = {}) =>
  ({
    name: 'lb',
    files: Object.fromEntries(
      Object.entries(files).map(([at, text]) => [at, { path: at, base64: Buffer.from(text).toString('base64') }]),
    ),
  }) as unknown as LabNode;

describe('detecting services that a new configuration leaves unchanged', () => {
  const spares = sparedBy(node(), `${WEB}${MORE}`, `# moved\n${service('10.0.0.100 81', '10.0.0.3 81')}\n${WEB}`);
  it('treats a moved but identical service as unchanged', () => expect(spares('-t 10.0.0.100:80')).toBe(true));
  it('treats a modified service as changed', () => expect(spares('-t 10.0.0.100:81')).toBe(false));
  it('treats a removed or added service as changed', () => {
    expect(sparedBy(node(), `${WEB}${MORE}`, WEB)('-t 10.0.0.100:81')).toBe(false);
    expect(sparedBy(node(), WEB, `${WEB}${MORE}`)('-t 10.0.0.100:81')).toBe(false);
  });
  it('treats identical text as unchanged, even if it is invalid', () =>
    expect(sparedBy(node(), '{', '{')('-f 5')).toBe(true));
  it('assumes that a fwmark service may have changed', () =>
    expect(sparedBy(node(), service('fwmark 5', '10.0.0.2 80'), WEB)('-f 5')).toBe(false));
  it('supports IPv6 services', () => {
    const six = service('fd00::100 80', 'fd00::2 80');
    expect(sparedBy(node(), six, `${six}${WEB}`)('-t [fd00::100]:80')).toBe(true);
  });
  it("follows includes into the node's files", () => {
    const has = node({ '/etc/keepalived/web.conf': WEB });
    expect(sparedBy(has, 'include web.conf', `include web.conf\n${MORE}`)('-t 10.0.0.100:80')).toBe(true);
  });
});
