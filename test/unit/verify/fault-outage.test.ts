import { expect, it } from 'vitest';
import type { Lab } from '../../../src/core/model/lab.ts';
import type { FaultStep } from '../../../src/core/model/step.ts';
import type { Packet } from '../../../src/core/net/packet.ts';
import { evaluateCheck } from '../../../src/verify/checks/verdict.ts';
import type { RecordingEntry } from '../../../src/verify/recording/entries.ts';
import { planStep } from '../../../src/verify/steps/plan.ts';
import { describePlannedCheck, expectVerdicts, getPlannedCheck } from '../../support/check-cases.ts';
import { labFromYaml } from '../../support/lab-fixtures.ts';
import { getCatalogueLab } from '../../support/loaded-once.ts';
import {
  buildProbedTable,
  buildProbeEntries,
  loseRequests as lose,
  renderProbedLab,
  type SampleEdit,
} from '../../support/probe-samples.ts';
import { actionEntry, buildRecording, collectorEntry, tableEntry, vrrpPacket } from '../../support/recording.ts';
import { getHopMacs } from '../../support/scheduling.ts';

const HEALTH = 'health: { tcp: 1s, interval: 2s, retry: 1, retry_delay: 1s }';
const UDP = 'protocol: udp, health: { tcp: 1s, port: 81, interval: 2s }';
const INTACT = lose(0, 0);
const BUILDERS = { fault: buildFaultOutageCheck, heal: buildHealOutageCheck };

/** Builds a lab with a fault step. With `vrrpKeys`, the director lb has a backup. */
function createLab(fault: string, serviceKeys = '', vrrpKeys?: string): Lab {
  const [inject, ...stepKeys] = fault.split(', ');
  const text = renderProbedLab(
    `fault: { inject: "${inject}", ${stepKeys} }`,
    `reals: { rs1: 1, rs2: 1 }, ${serviceKeys}`,
  );
  if (vrrpKeys === undefined) return labFromYaml(text);
  const vrrp = `vrrp: { VI: { on: lan, id: 51, priorities: { lb: 192, lb2: 128 }, addresses: [web], ${vrrpKeys} } }`;
  return labFromYaml(text.replace('services:', `  lb2: { kind: director, lan: 10.0.0.4 }\n${vrrp}\nservices:`));
}

const buildCheck = (phase: keyof typeof BUILDERS, lab: Lab) =>
  BUILDERS[phase](createFaultCase(lab, lab.scenario[0] as FaultStep), 'client');

/** Evaluates a change that ran from 1 s to 1.5 s. */
function run(
  phase: keyof typeof BUILDERS,
  lab: Lab,
  edit: SampleEdit,
  nowMs: number,
  extra: RecordingEntry[] = [],
  packets: Packet[] = [],
) {
  const {
    step: { fault },
    service,
  } = createFaultCase(lab, lab.scenario[0] as FaultStep);
  const table = {
    services: buildProbedTable(1, 1).services.map((entry) => ({ ...entry, protocol: service.protocol })),
  };
  const actions = [
    `inject ${fault.text}`,
    `heal ${fault.text}`,
    'wait for programs',
    `wait for health checks (${phase})`,
  ];
  const entries = [
    ...actions.map((name) => actionEntry(name, { startUs: 1e6, endUs: 1.5e6 }, 1000, 1500)),
    ...['lb', 'lb2'].map((node) => tableEntry(node, table)),
    ...buildProbeEntries(`probe ${phase} web`, nowMs, edit),
    ...extra,
  ];
  const { metrics: _, ...result } = evaluateCheck(
    buildCheck(phase, lab),
    buildRecording(lab, { entries, packets, nowMs }),
  );
  return result;
}

const pair = createLab('kill:lb', '', '');
const adverts = (node: string, ...timesMs: number[]) =>
  timesMs.map((ms) => vrrpPacket(ms, getHopMacs(pair, node, 'client')));

it.each<[fault: string, service: string, vrrp?: string]>([
  ['kill:lb', '', ''],
  ['kill:lb', `alpha: true, ${HEALTH}`, 'startup: 2s, preempt: 3s'],
  ['kill:lb', '', 'preempt: false'],
  ['kill:lb, outage: 2s, flow: survives', '', ''],
  ['kill:lb, flow: survives, flows: 3', '', ''],
  ['kill:lb, outage: until-healed', '', ''],
  ['partition:lb+lb2', '', ''],
  ['loss:lb2=20%', '', 'advert: 2s'],
  ['loss:client=20%', HEALTH, 'advert: 2s'],
  ['loss:rs1=20%', '', 'advert: 2s'],
  ['delay:lb2=1ms', '', 'advert: 2s'],
  ['deaf:lb2, outage: 1s', '', ''],
  ['flap:lb2=1s', '', ''],
  ['flap:rs1=1s', '', ''],
  ['reload:lb/keepalived', HEALTH],
  ['drain:rs1', HEALTH],
  ['drain:rs1', 'scheduler: sh'],
  ['kill:rs1', UDP],
  ['kill:rs1', UDP.replace(' }', ', inhibit: true }')],
  ['kill:rs1, outage: 9s', UDP],
  ['kill:rs1, outage: partial', 'scheduler: sh'],
  ['kill:rs1, outage: partial', 'scheduler: rr'],
  ['kill:lb, outage: partial', 'scheduler: sh', ''],
])('plans the limits of %s with { %s } (%#)', (fault, service, vrrp) => {
  const lab = createLab(fault, service, vrrp);
  expect((['fault', 'heal'] as const).map((phase) => describePlannedCheck(buildCheck(phase, lab)))).toMatchSnapshot();
});

it.each([
  ['deaf:lb', 'some requests succeed'],
  ['stop:lb/nginx', 'this client may get no response'],
])('after %s on a director that is also a real server of an sh service, expects that %s', (fault, expected) => {
  const step = `fault: { inject: "${fault}", outage: partial }`;
  const lab = labFromYaml(renderProbedLab(step, 'reals: { lb: 1, rs1: 1, rs2: 1 }, scheduler: sh'));
  expect(buildCheck('fault', lab).expected).toBe(expected);
});

it('a real server that stays in the table fails only if it is dead and gets traffic', () => {
  const keep = (fault: string, service = '') => run('fault', createLab(`${fault}, outage: 1s`, service), INTACT, 5000);
  // A lab may only reset a server that also has a TCP service.
  const resetSteps = createLab('reset:rs1, outage: 1s').scenario;
  expectVerdicts({
    passed: {
      drained: keep('drain:rs1'),
      'in reserve with fo': keep('kill:rs1', 'scheduler: fo'),
      'in reserve with ovf': keep('kill:rs1', 'scheduler: ovf'),
      'TCP resets on a UDP service': run(
        'fault',
        { ...createLab('kill:rs1', 'protocol: udp'), scenario: resetSteps },
        INTACT,
        5000,
      ),
    },
    failed: {
      'TCP resets': keep('reset:rs1'),
      cut: keep('cut:rs1'),
      'killed on a UDP service': keep('kill:rs1', 'protocol: udp'),
    },
  });
});

it("a failover's timers start at the old master's last advert", () => {
  const fail = (...packets: Packet[][]) => run('fault', pair, lose(1000, 4900), 6000, [], packets.flat());
  expectVerdicts({
    passed: {
      'during the command': fail(adverts('lb', 1400)),
      'two masters': fail(adverts('lb', 1400, 2400), adverts('lb2', 2000, 3000)),
    },
    failed: {
      'before it': fail(adverts('lb', 900)),
      'after it': fail(adverts('lb', 1600)),
      'from the backup': fail(adverts('lb2', 1400)),
    },
  });
});

it("a recovery includes the fault's outage only if its probe failed", () => {
  const lab = createLab('kill:rs1', HEALTH);
  const name = 'probe fault web';
  const heal = (...probe: RecordingEntry[]) => run('heal', lab, lose(0, 2000), 4000, probe);
  const healthy = buildProbeEntries(name, 100);
  /** The fault's probe reported last 3.5 s before this probe started. */
  const hung = healthy.map((entry) => ({ ...entry, timeUs: -3.5e6 }));
  expectVerdicts({
    passed: { exited: heal(...healthy, collectorEntry(name, 'client', 'exited')), hung: heal(...hung) },
    failed: {
      running: heal(...healthy),
      "another client's probe exited": heal(...healthy, collectorEntry(name, 'other', 'exited')),
      'reported 3 s earlier': heal(...hung.map((entry) => ({ ...entry, timeUs: -3e6 }))),
    },
  });
});

it('the losses during a split brain belong to the fault, unless the step limits them', () => {
  const heal = (keys: string, untilMs: number) =>
    run('heal', createLab(`partition:lb+lb2${keys}`, '', ''), lose(0, untilMs), 60_000, [], adverts('lb', 1500));
  expectVerdicts({
    passed: { 'within the limit from the heal': heal('', 54_500) },
    failed: { 'beyond it': heal('', 55_500), 'a step with a limit': heal(', outage: 1s', 54_500) },
  });
});

it('the losses of a service that may be down belong to the fault until the failback', () => {
  const lab = createLab('kill:lb, outage: until-healed', '', '');
  const heal = (untilMs: number) => run('heal', lab, lose(0, untilMs), 8000, [], adverts('lb', 4000));
  expectVerdicts({ passed: { 'soon after it': heal(6000) }, failed: { 'long after it': heal(6100) } });
});

it.each([
  ['left a bond working, so that LACP reports the recovery', ['dpdk0'], true, 'passed'],
  ['took the service down', ['dpdk0', 'dpdk1'], false, 'inconclusive'],
])('cut.restored after a cut that %s', (_, links, expectsResponse, verdict) => {
  const bonded = getCatalogueLab('fnat-bond');
  const lab: Lab = {
    ...bonded,
    scenario: bonded.scenario.flatMap((s) => (s.kind === 'cut' ? { ...s, links, expectsResponse } : [])).slice(0, 1),
  };
  const actions = lab.scenario.flatMap((step) => planStep(lab, step).stages).flatMap((stage) => stage.actions ?? []);
  const entries = [
    ...actions.map((action) => actionEntry(action, Object.assign([], { startUs: 1e6, endUs: 1e6 }), 1000)),
    collectorEntry('table', 'lb', 'stopped'),
    ...buildProbeEntries('probe fault web', 4000),
  ];
  expect(evaluateCheck(getPlannedCheck(lab, 'cut.restored'), buildRecording(lab, { entries })).verdict).toBe(verdict);
});
