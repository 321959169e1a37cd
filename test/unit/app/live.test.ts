import { describe, expect, it } from 'vitest';
import { describeStateChanges, GapDetector } from '../../../src/app/live/changes.ts';
import type { LiveState } from '../../../src/app/live/messages.ts';
import { parseUiRequest } from '../../../src/app/live/messages.ts';
import { listUnmanagedVips } from '../../../src/app/live/recorder.ts';
import { buildDiagram } from '../../../src/report/page/diagram.ts';
import { buildNodeBadges, describeServiceTraffic, hideAbsentVips } from '../../../web/components/badges.ts';
import { isFaultOn } from '../../../web/components/moment.ts';
import { reducePageState } from '../../../web/live/state.ts';
import { fnatLab, proxyPairLab } from '../../support/lab-fixtures.ts';

const realServer = (node: string, weight: number) => ({
  node,
  address: `${node}:80`,
  forward: 'Masq',
  weight,
  active: 1,
  inactive: 2,
  rate: 3,
});
const STATE: LiveState = {
  name: 'mine',
  status: 'running',
  nodes: [{ name: 'lb1', kind: 'director', state: 'running' }],
  masters: [{ instance: 'VI_1', nodes: ['lb1'] }],
  tables: [
    {
      node: 'lb1',
      services: [
        {
          name: 'web',
          entry: 'tcp 10.0.0.1:80',
          scheduler: 'rr',
          realServers: [realServer('rs1', 100), realServer('rs2', 100)],
        },
      ],
    },
  ],
  activeChanges: [],
  probeStatus: 'client sends a request every 50 ms',
};
const withRealServers = (...realServers: ReturnType<typeof realServer>[]): LiveState => ({
  ...STATE,
  tables: STATE.tables.map((t) => ({ ...t, services: t.services.map((s) => ({ ...s, realServers })) })),
});
const changeTexts = (before: LiveState | undefined, after: LiveState) =>
  describeStateChanges(before, after).map((c) => c.text);

describe('live state changes', () => {
  it('reports nothing for an unchanged state', () => expect(changeTexts(STATE, STATE)).toEqual([]));

  it('reports the initial state', () =>
    expect(changeTexts(undefined, { ...STATE, activeChanges: ['cut:lb2'] })).toEqual([
      'the lab is running',
      'lb1 is master of VI_1',
      'cut:lb2 is active',
    ]));

  it('reports master changes', () => {
    const noMaster = { ...STATE, masters: [{ instance: 'VI_1', nodes: [] }] };
    expect(changeTexts(STATE, noMaster)).toEqual(['VI_1 has no master']);
    expect(changeTexts(noMaster, { ...STATE, masters: [{ instance: 'VI_1', nodes: ['lb1', 'lb2'] }] })).toEqual([
      'lb1 and lb2 are masters of VI_1',
    ]);
  });

  it('reports an exited node and a new fault', () =>
    expect(
      describeStateChanges(STATE, {
        ...STATE,
        nodes: [{ name: 'lb1', kind: 'director', state: 'exited' }],
        activeChanges: ['kill:lb1'],
      }),
    ).toEqual([
      { kind: 'node', text: 'lb1 has exited' },
      { kind: 'fault', text: 'kill:lb1 is active' },
    ]));

  it('reports a fault and its healing, with the effect on the lab', () => {
    const faulted: LiveState = { ...STATE, problem: 'lb1 has ended', activeChanges: ['kill:lb1'] };
    expect(changeTexts(faulted, STATE)).toEqual(['the lab is running', 'kill:lb1 is healed']);
    expect(changeTexts(STATE, faulted)).toEqual(['lb1 has ended', 'kill:lb1 is active']);
  });

  it('reports removed, added and reweighted real servers', () => {
    expect(changeTexts(STATE, withRealServers(realServer('rs1', 100)))).toEqual(['lb1 removed rs2 from web']);
    expect(changeTexts(withRealServers(realServer('rs1', 100)), STATE)).toEqual([
      'lb1 added rs2 to web with weight 100',
    ]);
    expect(changeTexts(STATE, withRealServers(realServer('rs1', 0), realServer('rs2', 100)))).toEqual([
      'lb1 changed the weight of rs1 in web from 100 to 0',
    ]);
  });

  it('reports losing and regaining the engine connection', () => {
    const disconnected: LiveState = {
      ...STATE,
      status: 'unknown',
      problem: 'no engine answers',
      masters: [],
      tables: [],
    };
    expect(changeTexts(STATE, disconnected)).toEqual(['no engine answers']);
    expect(changeTexts({ ...disconnected, activeChanges: ['kill:lb1'] }, STATE)).toEqual([
      'the lab is running',
      'lb1 is master of VI_1',
      'kill:lb1 is healed',
    ]);
    expect(changeTexts(STATE, { ...STATE, status: 'gone', nodes: [] })).toEqual(['the lab was removed']);
  });
});

it('shows traffic for each director and its real servers', () => {
  expect(describeServiceTraffic(STATE.tables)).toEqual({
    web: ['→ lb1 (2 open, 6/s) → rs1 (1 open, 3/s), rs2 (1 open, 3/s)'],
  });
  expect(buildNodeBadges(STATE, true)['lb1']).toEqual({ tone: 'master', text: 'master', detail: '2 open, 6/s' });
});

it('shows a VIP only on the directors that hold it', () => {
  const picture = buildDiagram(fnatLab());
  const listHolders = (instancesByVip: Record<string, string>, state: LiveState) =>
    hideAbsentVips({ picture, instancesByVip }, state).links.flatMap((l) =>
      l.labels.some((t) => t.kind === 'vip') ? l.node : [],
    );
  const nodes = ['lb1', 'lb2'].map((name) => ({ name, kind: 'director', state: 'running' }));
  const withMasters = (...names: string[]) => ({ ...STATE, nodes, masters: [{ instance: 'VI_1', nodes: names }] });
  for (const masters of [[], ['lb2'], ['lb1', 'lb2']])
    expect(listHolders({ '192.168.100.254': 'VI_1' }, withMasters(...masters))).toEqual(masters);
  expect(listHolders({}, { ...STATE, nodes: nodes.slice(1) })).toEqual(['lb2']);
});

it('shows the VIP of a black-box service only on its holder, with or without VRRP', () => {
  const VIP = '10.20.0.10';
  const [lb1, lb2] = ['lb1', 'lb2'].map((name) => ({ name, kind: 'director', state: 'running' }));
  const unmanaged = proxyPairLab(`services: { web: { vip: ${VIP}, port: 80 } }`);
  expect([proxyPairLab(), unmanaged, fnatLab()].map(listUnmanagedVips)).toEqual([[], [VIP], []]);
  for (const [lab, instancesByVip, changes] of [
    [proxyPairLab(), { [VIP]: 'VI_1' }, { nodes: [lb1, lb2], masters: [{ instance: 'VI_1', nodes: ['lb2'] }] }],
    [unmanaged, {}, { nodes: [{ ...lb1, absentVips: [VIP] }, lb2], masters: [] }],
  ] as const) {
    const { links } = hideAbsentVips({ picture: buildDiagram(lab), instancesByVip }, {
      ...STATE,
      ...changes,
    } as LiveState);
    expect(links.filter((l) => l.labels.some((t) => t.kind === 'vip')).map((l) => l.node)).toEqual(['lb2']);
  }
});

it('makes a node box wide enough for its name and status', () => {
  const box = buildDiagram(fnatLab()).boxes.find((b) => b.name === 'rs1');
  expect(box?.width).toBeGreaterThan(14 + 'rs1'.length * 8.6 + 'weight 100'.length * 7.3 + 12);
});

describe('gaps', () => {
  const gapMessages = (pattern: string) => {
    const gaps = new GapDetector();
    return [...pattern].flatMap((c, i) => gaps.addSample('client', { at: i * 50_000, ok: c === '.' })?.text ?? []);
  };

  it('are reported when they start and end', () =>
    expect(gapMessages('....xxxx....')).toEqual([
      'client is getting no response',
      'client is getting responses again: 4 lost in 200 ms',
    ]));

  it('start at the second loss and end only after steady responses', () => {
    expect(gapMessages('..x.......')).toEqual([]);
    expect(gapMessages('..xx.x..xx...')).toEqual([
      'client is getting no response',
      'client is getting responses again: 5 lost in 400 ms',
    ]);
  });

  it('are reported separately', () => expect(gapMessages('.xx...xx...')).toHaveLength(4));
});

describe('page requests', () => {
  it('must have a known type and exactly the required fields', () => {
    expect(parseUiRequest('{"type":"fault","id":1,"lab":"mine","fault":"kill:lb1"}')).toMatchObject({ ok: true });
    for (const text of [
      'x',
      '[]',
      '{}',
      '{"type":"exec","id":1,"lab":"mine","command":"id"}',
      '{"type":"fault","id":1,"lab":"mine"}',
      '{"type":"fault","id":1,"lab":"mine","fault":"kill:lb1","more":1}',
      '{"type":"weight","id":1,"lab":"mine","service":"web","real":"rs1","weight":-1}',
      `{"type":"watch","id":1,"lab":"${'x'.repeat(81)}"}`,
    ])
      expect([text, parseUiRequest(text).ok]).toEqual([text, false]);
  });
});

it('keeps the event log in time order', () => {
  const log = (timeMs: number) =>
    ({ type: 'log', lab: 'mine', entries: [{ timeMs, kind: 'info', text: '' }] }) as const;
  const state = [{ type: 'select', lab: 'mine' } as const, log(2), log(1), log(3)].reduce(reducePageState, {});
  expect(state.lab?.log.map(({ timeMs }) => timeMs)).toEqual([1, 2, 3]);
});

it('assigns each fault to the node or link that it names', () => {
  const faults = [
    'kill:lb1',
    'hang:lb1/keepalived',
    'partition:lb1+lb2',
    'kill:lb10',
    'loss:lb1@lan=10%',
    'cut:lb1@wan',
  ];
  expect(faults.filter((fault) => isFaultOn(fault, { node: 'lb1' }))).toEqual(faults.slice(0, 3));
  expect(faults.filter((fault) => isFaultOn(fault, { node: 'lb1', segment: 'lan' }))).toEqual(['loss:lb1@lan=10%']);
});
