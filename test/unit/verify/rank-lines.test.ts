import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { Lab } from '../../../src/core/model/lab.ts';
import { createFile } from '../../../src/nodes/base/node-config.ts';
import { diagnoseStartFailure, toDiagnosis } from '../../../src/verify/diagnosis/diagnose-run.ts';
import { applyLineChanges, listLineChanges } from '../../../src/verify/diagnosis/line-changes.ts';
import { type Clues, describeLineChange, rankLineChanges } from '../../../src/verify/diagnosis/rank-lines.ts';
import { planAttempts, toSearchResult } from '../../../src/verify/scenario/search-causes.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';

const LAB = labFromYaml(`lab: x
segments: { lan: 10.0.0.0/24 }
nodes:
  lb1: { kind: director, lan: 10.0.0.1 }
  lb2: { kind: director, lan: 10.0.0.2 }
  c: { kind: client, lan: 10.0.0.9 }
  rs: { kind: realserver, lan: 10.0.0.3 }
services:
  web: { vip: 10.0.0.100, port: 80, mode: dr, reals: { rs: 1 } }
vrrp:
  VI: { on: lan, id: 51, priorities: { lb1: 100, lb2: 90 }, addresses: [web] }
`);

/** Returns a lab whose directors have these files. */
function createLab(...texts: readonly string[]): Lab {
  const nodes = LAB.nodes.map((node, i) =>
    texts[i] ? { ...node, files: { '/etc/x.conf': { ...createFile(texts[i]), path: `${node.name}.conf` } } } : node,
  );
  return { ...LAB, nodes };
}

function findBest(lab: Lab, topic: Clues['topics'][number], previous?: Lab): string | undefined {
  const [best] = rankLineChanges(
    lab,
    { nodes: ['lb1'], topics: [topic], words: [], statuses: [], alerts: [] },
    previous,
  );
  return best && describeLineChange(best).text;
}

it('restores the old version with all of its changes', async () => {
  const text = fc
    .array(fc.constantFrom('a 1', 'a 2', 'b', 'c {', '}'), { minLength: 1 })
    .map((lines) => lines.join('\n'));
  await fc.assert(
    fc.property(text, text, (now, old) => {
      const changes = listLineChanges(createLab(now), createLab(old)).filter(({ origin }) => origin === 'previous');
      expect(changes[0] ? applyLineChanges(changes[0].file, changes) : now).toBe(old);
    }),
  );
});

it('prefers the old version to the peer', () =>
  expect(findBest(createLab('a 1\nb 2', 'a 3\nb 2'), 'run', createLab('a 1\nb 1'))).toBe(
    'lb1.conf:2 has `b 2`, but the old version has `b 1`',
  ));

it('tries the old line before a repair of other lines, and that before the lines of the peer', () => {
  const lab = createLab('a 1\nb 2', 'a 3\nb 2');
  const clues = { nodes: ['lb1'], topics: ['run'], words: [], statuses: [], alerts: [] } as const;
  const changes = rankLineChanges(lab, clues, createLab('a 1\nb 1'));
  const ofPeer = changes.filter(({ origin, file }) => origin === 'peer' && file.node === 'lb1');
  const old = changes.filter(({ origin }) => origin === 'previous');
  const repairs = ofPeer.map((change) => ({ ...change, origin: 'repair' as const }));
  // The search lists the repairs that a question has suggested before the ranked lines.
  const lines = [...repairs, ...old, ...ofPeer];
  const attempts = planAttempts({ alternatives: [] }, { isDelayed: true, ignoresFiles: false }, [], lines, undefined);
  const firstLines = attempts.map(({ groups }) => groups[0]?.[0]?.line);
  expect([...new Set(firstLines.map((line) => line?.origin))]).toEqual(['previous', 'repair', 'peer']);
  expect(attempts[0]?.groups.flat()).toMatchObject([{ change: 'change lb1.conf:2 to `b 1`' }]);
});

it('ignores what directors differ in on purpose', () =>
  expect(
    findBest(createLab('priority 9\nunicast_src_ip 10.0.0.1', 'priority 8\nunicast_src_ip 10.0.0.2'), 'run'),
  ).toBeUndefined());

it('does not quote a password', () =>
  expect(findBest(createLab('auth_pass sesame', 'auth_pass other'), 'vrrp.master')).toMatch(
    /^lb1.conf:1 has `auth_pass \*+`, whose masked/,
  ));

it.each([
  ['health.removed', 'backend b\n server a 10.0.0.3:80 check\n server b 10.0.0.4:80', /:3 has .* its sibling/],
  [
    'bgp.nexthops',
    'router bgp 1\n neighbor a remote-as 2\n neighbor b remote-as 2\n neighbor b shutdown',
    /:4 has `neighbor b shutdown`/,
  ],
  ['health.result', 'virtual_server 10.0.0.100 80 {\nreal_server 10.0.0.3 {\n}\n}', /instead of `real_server \S+ 80/],
  ['bgp.nexthops', 'router bgp 1\n network 10.0.0.10/32', /:2 .* instead of `network 10.0.0.100\/32`/],
] as const)('without a peer, explains %s by a line of %j', (topic, text, expected) =>
  expect(findBest(createLab(text), topic)).toMatch(expected),
);

it('names the line that a program has rejected', () =>
  expect(diagnoseStartFailure(createLab('a\nb\nc'), ['lb1'], 'parsing [/etc/x.conf:2]: unknown keyword')).toMatchObject(
    { nodes: ['lb1'], source: 'lb1.conf:2  b', quote: 'parsing [/etc/x.conf:2]: unknown keyword' },
  ));

it("names the line of BIRD's error, not that of a warning before it", () => {
  const output = 'bird: /etc/x.conf:1:1: Missing authentication option\nbird: /etc/x.conf:3:2 syntax error';
  expect(diagnoseStartFailure(createLab('a\nb\nc'), ['lb1'], output)?.source).toBe('lb1.conf:3  c');
});

it('blames no line for a failed start unless the program names it', () =>
  expect(diagnoseStartFailure(createLab('mtu 1500', 'mtu 9000'), ['lb1'], 'mtu: not ready')).toBeUndefined());

it.each([
  ['bgp router-id 192.0.2.1\na 1', 'bgp router-id 192.0.2.2\na 2'],
  ['a 1', 'ospf router-id 192.0.2.2\na 2'],
  ['a 1\nrouter id 192.0.2.1;', 'router id 192.0.2.2;\na 2'],
  ['priority 100\na 1', 'priority 90\na 2'],
])("never tries a peer's identity in %j", (...texts) => {
  const changes = listLineChanges(createLab(...texts)).filter(
    ({ origin, file }) => origin === 'peer' && file.node === 'lb1',
  );
  expect(changes.flatMap(({ added }) => added.map(({ text }) => text))).toEqual(['a 2']);
});

it.each([
  [undefined, 'on lb1, set a=1'],
  ['requests still fail', ''],
])('with the doubt %j, words the fix %j', (doubt, fix) => {
  const correction = { description: 'set a=1', apply: '', undo: '' };
  const suspects = [{ cause: 'sysctl', node: 'lb1', text: 'a is 0', correction }] as const;
  const symptoms = [{ nodes: ['lb1'], observation: 'A check failed', suspects }];
  const found = toSearchResult(LAB, 0, { candidates: suspects, effect: 'it works', doubt });
  expect([toDiagnosis(LAB, symptoms)?.fix, toDiagnosis(LAB, symptoms, found)?.fix]).toEqual(['', fix]);
});

it.each([
  ['protocol TCP\nlog_file /tmp/a.log', []],
  ['protocol TCP\nvrrp_script TMP {\n}', []],
  ['lb_kind NAT\ninterface net', []],
  ['track CHECK_A\ninclude /etc/CHECK_B/x', []],
  ['route-map EXPORT permit 10\nneighbor a route-map EXPROT out', ['neighbor a route-map EXPORT out']],
  ['route-map out permit 10\nneighbor a route-map OUT in', ['neighbor a route-map out in']],
])('takes only a word of the same kind for the intended one in %j', (text, expected) => {
  const changes = listLineChanges(createLab(text)).filter(({ origin }) => origin === 'spelling');
  expect(changes.flatMap(({ added }) => added.map((line) => line.text))).toEqual(expected);
});
