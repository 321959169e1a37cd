import { describe, expect, it } from 'vitest';
import { createUnchangedServiceFilter } from '../../../src/config/keepalived/unchanged-services.ts';
import type { LabNode } from '../../../src/core/model/node.ts';

const service = (selector: string, server: string, extraConfig = '') =>
  `virtual_server ${selector} {\n  protocol TCP\n  ${extraConfig}\n  real_server ${server} {\n    weight 1\n  }\n}\n`;
const WEB = service('10.0.0.100 80', '10.0.0.2 80');
const SECOND_SERVICE = service('10.0.0.100 81', '10.0.0.2 81');
const fakeNode = (files: Readonly<Record<string, string>> = {}) =>
  ({
    name: 'lb',
    files: Object.fromEntries(
      Object.entries(files).map(([path, text]) => [path, { path, base64: Buffer.from(text).toString('base64') }]),
    ),
  }) as unknown as LabNode;

describe('detecting services that a new configuration leaves unchanged', () => {
  const isUnchanged = createUnchangedServiceFilter(
    fakeNode(),
    `${WEB}${SECOND_SERVICE}`,
    `# moved\n${service('10.0.0.100 81', '10.0.0.3 81')}\n${WEB}`,
  );
  it('treats a moved but identical service as unchanged', () => expect(isUnchanged('-t 10.0.0.100:80')).toBe(true));
  it('treats a modified service as changed', () => expect(isUnchanged('-t 10.0.0.100:81')).toBe(false));
  it('treats a removed or added service as changed', () => {
    expect(createUnchangedServiceFilter(fakeNode(), `${WEB}${SECOND_SERVICE}`, WEB)('-t 10.0.0.100:81')).toBe(false);
    expect(createUnchangedServiceFilter(fakeNode(), WEB, `${WEB}${SECOND_SERVICE}`)('-t 10.0.0.100:81')).toBe(false);
  });
  it('treats identical text as unchanged, even if it is invalid', () =>
    expect(createUnchangedServiceFilter(fakeNode(), '{', '{')('-f 5')).toBe(true));
  it('assumes that a fwmark service may have changed', () =>
    expect(createUnchangedServiceFilter(fakeNode(), service('fwmark 5', '10.0.0.2 80'), WEB)('-f 5')).toBe(false));
  it('supports IPv6 services', () => {
    const ipv6Service = service('fd00::100 80', 'fd00::2 80');
    expect(createUnchangedServiceFilter(fakeNode(), ipv6Service, `${ipv6Service}${WEB}`)('-t [fd00::100]:80')).toBe(
      true,
    );
  });
  it("follows includes into the node's files", () => {
    const director = fakeNode({ '/etc/keepalived/web.conf': WEB });
    expect(
      createUnchangedServiceFilter(
        director,
        'include web.conf',
        `include web.conf\n${SECOND_SERVICE}`,
      )('-t 10.0.0.100:80'),
    ).toBe(true);
  });
});
