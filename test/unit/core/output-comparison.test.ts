import { describe, expect, it } from 'vitest';
import { diffOutputLines, normalizeOutputLines, substituteNames } from '../../../src/core/text/output-diff.ts';

/** Output from section 1.2 of "DPVS fullnat mode management". ACTUAL_OUTPUT is the equivalent from DPVS 1.10.2. */
const DOCUMENTED_OUTPUT = `IP Virtual Server version 0.0.0 (size=0)
Prot LocalAddress:Port Scheduler Flags
  -> RemoteAddress:Port           Forward Weight ActiveConn InActConn
TCP  10.0.96.204:80 rr
  -> 192.168.229.1:80              FullNat 1      0          0
  -> 192.168.229.2:80              FullNat 1      0          0
`;
const ACTUAL_OUTPUT = `IP Virtual Server version 1.10.2 (size=0)
Prot LocalAddress:Port Scheduler Flags
  -> RemoteAddress:Port           Forward Weight ActiveConn InActConn
TCP  10.0.96.204:80 rr
  -> 192.168.229.2:80             FullNat 1      0          1         
  -> 192.168.229.1:80             FullNat 1      2          17        
`;
const compare = (document: string, actual: string) =>
  diffOutputLines(normalizeOutputLines(document), normalizeOutputLines(actual));

describe('comparing documented and actual output', () => {
  it('ignores order, spacing, counters and version', () =>
    expect(compare(DOCUMENTED_OUTPUT, ACTUAL_OUTPUT)).toMatchObject({
      matches: true,
      summary: '6 lines, all matching the document',
    }));

  it.each([
    [
      'a missing real server',
      / {2}-> 192.168.229.2.*\n/,
      '',
      'missing: "TCP 10.0.96.204:80 rr | -> 192.168.229.2:80 FullNat 1"',
    ],
    [
      'a different weight',
      /FullNat 1 {6}2/,
      'FullNat 5      2',
      'missing: "TCP 10.0.96.204:80 rr | -> 192.168.229.1:80 FullNat 1"; not in the document: "TCP 10.0.96.204:80 rr | -> 192.168.229.1:80 FullNat 5"',
    ],
    ['a different forwarding method', /FullNat 1 {6}2/, 'Masq    1      2', / \| -> 192.168.229.1:80 Masq 1"$/],
    [
      'an extra service flag',
      /:80 rr/,
      ':80 rr synproxy',
      /^missing: "TCP 10\.0\.96\.204:80 rr"; not in the document: "TCP 10\.0\.96\.204:80 rr synproxy"$/,
    ],
    [
      'a duplicate real server',
      / {2}-> 192.168.229.2.*\n/,
      '$&$&',
      'not in the document: "TCP 10.0.96.204:80 rr | -> 192.168.229.2:80 FullNat 1"',
    ],
    [
      'a real server under a different service',
      /TCP .*\n/,
      '$&TCP  10.0.96.204:81 rr\n',
      /^missing: .*80 rr \| -> 192.168.229.1.*; not in the document: "TCP 10\.0\.96\.204:81 rr"$/,
    ],
  ] as const)('detects %s', (_label, pattern, replacement, expected) => {
    const actual = ACTUAL_OUTPUT.replace(pattern, replacement);
    expect(actual).not.toBe(ACTUAL_OUTPUT);
    const { matches, summary } = compare(DOCUMENTED_OUTPUT, actual);
    expect(matches).toBe(false);
    if (typeof expected === 'string') expect(summary).toBe(expected);
    else expect(summary).toMatch(expected);
  });

  it('summarizes a long list of differences', () =>
    expect(compare('a\nb\nc\nd\ne\n', 'a\n').summary).toBe('missing: "b", "c", "d" and 1 more line'));

  it('produces a diff that includes unchanged lines', () =>
    expect(compare('a\nb\n  c 1\n', 'b\na\nd\n').diff).toBe('  a\n  b\n- b | c 1\n+ d\n'));

  it('ignores LIP counters but compares the number of LIPs', () => {
    const document =
      'VIP:VPORT   TOTAL    SNAT_IP  CONFLICTS  CONNS\n10.0.0.100:80   1\n        192.168.100.200      0          0\n';
    const actual = document.replace('0          0', '3          17  ');
    expect(normalizeOutputLines(actual)).toEqual([
      'VIP:VPORT TOTAL SNAT_IP CONFLICTS CONNS',
      '10.0.0.100:80 1',
      '10.0.0.100:80 1 | 192.168.100.200',
    ]);
    expect(compare(document, actual.replace(':80   1', ':80   2')).matches).toBe(false);
  });

  it('ignores LIP port usage and link-local addresses', () =>
    expect(
      normalizeOutputLines(`inet6 fe80::a037:6eff:fe29:ab1a/64 scope link dpdk0
     valid_lft forever preferred_lft forever
inet 192.168.100.200/32 scope global dpdk0
     valid_lft forever preferred_lft forever sa_used 4 sa_free 1032172 sa_miss 0
inet6 2407::201/128 scope global dpdk0\r
     sa_used 0 sa_free 1032176 sa_miss 0
inet6 fe80::/64 src fe80::a037:6eff:fe29:ab1a dev dpdk0 mtu 1500 scope link
`),
    ).toEqual([
      'inet 192.168.100.200/32 scope global dpdk0',
      'inet 192.168.100.200/32 scope global dpdk0 | valid_lft forever preferred_lft forever',
      'inet6 2407::201/128 scope global dpdk0',
    ]));

  it('keeps numbers that are not counters', () =>
    expect(normalizeOutputLines('10 20 30\nRX packets 5 6\nfd 1 2')).toEqual(['10 20 30', 'RX packets 5 6', 'fd 1 2']));

  it('accepts common indentation and tabs', () =>
    expect(normalizeOutputLines('\n\n    a\n    \tb\n    c\n')).toEqual(['a', 'a | b', 'c']));

  it('compares very long output', () => {
    const longOutput = Array.from({ length: 20_000 }, (_, i) => `${' '.repeat(i % 50)}line ${i}`).join('\n');
    expect(compare(longOutput, longOutput).matches).toBe(true);
  });
});

describe('names', () => {
  it('can be swapped with each other', () =>
    expect(substituteNames('dev dpdk0 via dpdk1', { dpdk0: 'dpdk1', dpdk1: 'dpdk0' })).toBe('dev dpdk1 via dpdk0'));
  it('match whole words only', () =>
    expect(substituteNames('dpdk1.kni xdpdk1 dpdk1: dpdk10 dpdk1', { dpdk1: 'eth0' })).toBe(
      'dpdk1.kni xdpdk1 eth0: dpdk10 eth0',
    ));
  it('match literally, not as regular expressions', () =>
    expect(substituteNames('1.2.3.4 1x2.3.4', { '1.2.3.4': 'a' })).toBe('a 1x2.3.4'));
  it('are not confused with inherited object properties', () =>
    expect(substituteNames('constructor', { dpdk0: 'x' })).toBe('constructor'));
});
