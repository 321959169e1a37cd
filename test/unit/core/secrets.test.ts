import { describe, expect, it } from 'vitest';
import { parseLabSource } from '../../../src/config/source.ts';
import { fail } from '../../../src/core/errors/result.ts';
import { copyRedactedFrame } from '../../../src/core/net/pcap.ts';
import { redactFrame } from '../../../src/core/net/redact-frame.ts';
import { Redactor } from '../../../src/core/text/secrets.ts';
import { tryImportFixture } from '../../support/import-fixtures.ts';
import { resolveLab } from '../../support/resolve-lab.ts';

const SECRET = 'Zq7xKw9mLong';

describe('text redaction', () => {
  it.each([
    `auth_pass ${SECRET}# comment`,
    `@lb1 authentication { auth_pass "${SECRET}"}`,
    String.raw`auth_pass "\x5aq7xKw9mLong"`,
    `$A=${SECRET}\n$B=$A\nauth_pass $B`,
    `$A=Zq7x\n$B=Kw9mLong\nauth_pass \${A}\${B}`,
    `~LST(P, other, ${SECRET}) auth_pass $P`,
    `auth_hmac {\n key 1 hex:${SECRET}\n}`,
    ` neighbor 10.0.0.1 password ${SECRET}`,
    `vtysh -c 'ip ospf authentication-key ${SECRET}'`,
    ` ip ospf message-digest-key 1 md5 ${SECRET}`,
    `DB_PASSWORD='${SECRET}'`,
  ])('finds the secret in %j', (config) => {
    const { redact } = new Redactor().scan([config]);
    expect(redact(`got ${SECRET} and ${SECRET.slice(0, 8)}`)).toBe('got ******** and ********');
    expect(redact(config)).not.toContain('Kw9m');
  });

  it.each(['1111', 'web', '123456', 'frontend', 'status'])(
    'does not corrupt other text if the password is %s',
    (password) => {
      const { redact } = new Redactor().addPublicNames(['frontend']).scan([`auth_pass ${password}`]);
      const text = '12:00:00.123456 web frontend 10.0.0.1:1111 {"status":123456} Truncating auth_pass to 8 characters';
      expect(redact(text)).toBe(text);
      expect(redact(`{ auth_pass "${password}" } Password = ${password}`)).toBe(
        '{ auth_pass "********" } Password = ********',
      );
    },
  );

  it('terminates on variables that refer to themselves', () => {
    expect(new Redactor().scan([`$A=\${A}\${A}x\nauth_pass $A`]).redact('text')).toBe('text');
  });
});

describe('diagnostics', () => {
  it.each([
    `{ id: 999, password: Zq7x }`,
    `{ password: "Zq7x is too long" }`,
    `{ pasword: Zq7x }`,
    `{ password:Zq7x }`,
    `{ password: "Zq7x }`,
    `{ password: 'a'Zq7x' }`,
    `\n    password: "a"Zq7x`,
    `{ password: *${SECRET} }`,
    `\n    password:\n      Zq7x$`,
  ])('hide the password in the lab file entry %j', (entry) => {
    const source = parseLabSource('lab.yaml', Buffer.from(`lab: a\nvrrp:\n  VI: ${entry}\n`));
    const result = source.ok ? resolveLab(source.value, () => fail('missing')) : source;
    expect(result.ok).toBe(false);
    expect(JSON.stringify(result)).not.toContain('Zq7x');
  });

  it.each([
    'auth_pass Zq7x',
    'auth_pass "Zq7x with spaces"',
    'auth_pass $PW',
    'auth_pass Zq7x {{ template }}',
    'auth_pass Zq7x { a {',
    'authentication {\n atuh_pass Zq7x\n}',
    `authentication {\n auth_pass\n ${SECRET}\n}`,
    `key 1 hex:${SECRET}`,
  ])('hide the secret in the imported statement %j', (statement) => {
    const main =
      '$PW=Zq7x\nvrrp_instance a {\ninterface eth0\nvirtual_router_id 7\nvirtual_ipaddress {\n192.0.2.9/24\n}\ninclude b.conf\n}';
    const result = tryImportFixture({ 'a.conf': main, 'b.conf': statement }, { confs: ['a.conf'] });
    const output = typeof result === 'string' ? result : result.warnings.join('\n');
    expect(output).toMatch(/b\.conf:\d/);
    expect(output).not.toContain('Zq7x');
  });
});

describe('capture redaction', () => {
  const password = Buffer.from('web\0\0\0\0\0').toString('hex');
  const buildIp = (protocol: string, payload: string) =>
    `4500${(20 + payload.length / 2).toString(16).padStart(4, '0')}00000000ff${protocol}00000a0000010a000002${payload}`;
  const buildFrame = (packet: string, tag = '') => Buffer.from(`${'02'.repeat(12)}${tag}0800${packet}`, 'hex');
  const advert = buildIp('70', `21076401010100000a000064${password}`);
  const hasValidChecksum = (bytes: Buffer) =>
    bytes.reduce((sum, byte, i) => sum + (i % 2 ? byte : byte << 8), 0) % 0xffff === 0;

  it.each([
    ['an advert', buildFrame(advert), [-20]],
    ['a VLAN', buildFrame(advert, '81000005'), [-20]],
    ['an ICMP error', buildFrame(buildIp('01', `0302000000000000${advert}`)), [-20, 34]],
    ['GRE', buildFrame(buildIp('2f', `8000080000000000${advert}`)), [-20, 34]],
    ['OSPF', buildFrame(buildIp('59', `02010018${'00'.repeat(11)}01${password}`)), []],
  ])('clears the password in %s, even if the frame is truncated', (_, frame, checksummedFrom) => {
    for (let length = 0; length <= frame.length; length++) {
      const truncated = Buffer.from(frame.subarray(0, length));
      redactFrame(truncated, new Redactor());
      expect(truncated.includes('web')).toBe(false);
    }
    redactFrame(frame, new Redactor());
    for (const offset of checksummedFrom) expect(hasValidChecksum(frame.subarray(offset))).toBe(true);
  });

  it('changes only the secrets of a frame, in a copy', () => {
    const secret = buildFrame(advert);
    const plain = buildFrame(buildIp('11', `0035003500101234${password}`));
    const copy = (bytes: Buffer) => copyRedactedFrame({ timeUs: 1, bytes }, new Redactor().addSecret('web')).bytes;
    const copies = [secret, plain].map(copy);
    expect(secret).toEqual(buildFrame(advert));
    redactFrame(secret, new Redactor());
    expect(copies).toEqual([secret, plain]);
  });
});
