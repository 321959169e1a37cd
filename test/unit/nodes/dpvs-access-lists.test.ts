import { expect, it } from 'vitest';
import { formatAddressSet } from '../../../src/core/net/cidr.ts';
import { parseAccessLists } from '../../../src/programs/dpvs/services.ts';
import { fnatLab } from '../../support/lab-fixtures.ts';

const DENY = `PROTO    VIP:VPORT                      BLACKLIST
TCP      10.0.0.100:80                  ipset:deny3
TCP      10.0.0.100:80                  10.0.0.68
TCP      10.0.0.100:81                  10.0.0.67
UDP      10.0.0.100:80                  10.0.0.66
`;
const ALLOW = 'PROTO    VIP:VPORT                      WHITELIST\nTCP      10.0.0.100:80                  ipset:none\n';
const IPSETS = `Name: none
Type: hash:net
Number of entries: 0
Members:

Name: deny3
Type: hash:net
Number of entries: 2
Members:
10.0.0.128/29  
10.0.0.248/29  
`;

it('reads the lists of one service, with the members of its ipsets', () => {
  const [base = expect.fail()] = fnatLab().services;
  expect(parseAccessLists({ ...base, vip: '10.0.0.100', port: 80 }, [DENY, ALLOW, IPSETS])).toEqual({
    deny: ['10.0.0.128/29', '10.0.0.248/29', '10.0.0.68'],
    allow: ['ipset:none'],
  });
});

it.each([
  [['10.0.0.2/31', '10.0.0.1', '10.0.0.3', '10.0.0.9'], '10.0.0.1-10.0.0.3, 10.0.0.9'],
  [['fd00::/127', 'fd00:0::2'], 'fd00::-fd00::2'],
  [['10.0.0.0/24', '10.0.0.7/32 nomatch'], '10.0.0.0-10.0.0.255, 10.0.0.7/32 nomatch'],
])('formats %j as %s', (entries, expected) => expect(formatAddressSet(entries)).toBe(expected));
