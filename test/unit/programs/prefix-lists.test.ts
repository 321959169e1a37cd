import { expect, it } from 'vitest';
import { frr } from '../../../src/programs/frr/index.ts';
import { findLengthError } from '../../../src/programs/frr/prefix-lists.ts';
import { parseText } from '../../support/syntax.ts';

const LIST = 'ip prefix-list VIPS seq 5 permit 192.0.2.0/24';
const MAP = 'route-map OUT permit 10\n match ip address prefix-list VIPS';

function explain(lines: readonly string[], filter = 'OUT', route = '192.0.2.10/32') {
  const error = findLengthError(parseText(frr, `${lines.join('\n')}\n`), filter, route);
  return error && `${error.statement.location.line}: ${error.text}; ${error.hint}`;
}

it('names the entry that lacks `le 32`', () =>
  expect(explain([LIST, MAP])).toBe(
    '1: the prefix list VIPS matches only the prefix length 24, and the route is a /32; add an entry with `permit 192.0.2.10/32`',
  ));

it('names an entry whose range is too small', () =>
  expect(explain([`${LIST} le 28`, MAP])).toBe(
    '1: the prefix list VIPS matches only other prefix lengths, and the route is a /32; add an entry with `permit 192.0.2.10/32`',
  ));

it('reads the prefix list of a neighbour', () =>
  expect(explain([LIST, 'router bgp 1\n neighbor 10.0.0.1 prefix-list VIPS out'], 'VIPS')).toMatch(/^1: /));

it('passes an entry that denies other routes', () => {
  const denial = 'route-map OUT deny 5\n match ip address prefix-list PRIVATE';
  expect(explain([LIST, 'ip prefix-list PRIVATE permit 10.0.0.0/8 le 32', denial, MAP])).toMatch(/^1: /);
});

it.each([
  ['the entry matches', [`${LIST} le 32`, MAP]],
  ['the entry has no upper limit', [`${LIST} ge 25`, MAP]],
  ['another entry denies the route', ['ip prefix-list VIPS seq 1 deny 192.0.2.10/32', LIST, MAP]],
  ['the route map denies it first', [LIST, MAP, 'route-map OUT deny 5']],
  ['the route map has another condition', [LIST, `${MAP}\n match tag 7`]],
  ['another entry is for a single address', [LIST, 'ip prefix-list VIPS seq 9 permit 192.0.2.11/32', MAP]],
  ['the entry is for the default route', ['ip prefix-list VIPS permit 0.0.0.0/0', MAP]],
  ['the entry is for another network', ['ip prefix-list VIPS permit 198.51.100.0/24', MAP]],
])('blames no length if %s', (_, lines) => expect(explain(lines)).toBeUndefined());

it('blames no length if the route is the whole network', () =>
  expect(explain([LIST, MAP], 'OUT', '192.0.2.0/24')).toBeUndefined());
