import { describe, expect, it } from 'vitest';
import {
  findMasterlessInstances,
  findSplitBrainInstances,
  getPossibleSuccessors,
  predictFailovers,
} from '../../../src/cluster/faults/failovers.ts';
import { parseFault } from '../../../src/cluster/faults/parse.ts';
import { parseLabSource } from '../../../src/config/source.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getNode, requireDefined } from '../../../src/core/model/lookup.ts';
import { IPVS_DIALECT } from '../../../src/programs/ipvs/dialect.ts';
import { renderKeepalivedConf } from '../../../src/programs/keepalived/conf.ts';
import { getRequiredMaster } from '../../../src/verify/actions/prepare-fault.ts';
import { buildVrrpMasterCheck } from '../../../src/verify/checks/redundancy/adverts.ts';
import { getOutageBudget } from '../../../src/verify/prediction/allowances.ts';
import { getPreemptionBudget, getServiceRecoveryBudget } from '../../../src/verify/prediction/budget.ts';
import { collectLabErrors, NO_FILES } from '../../support/lab-fixtures.ts';
import { getPhases } from '../../support/phases.ts';
import { resolveLab } from '../../support/resolve-lab.ts';

const labYaml = (priorities: string, extra = '', step = '') => `lab: equal
segments: { lan: 10.20.0.0/24 }
nodes:
  client: { kind: client, lan: 10.20.0.48 }
  lb1: { kind: director, lan: 10.20.0.11 }
  lb2: { kind: director, lan: 10.20.0.12 }
  lb3: { kind: director, lan: 10.20.0.13 }
  rs1: { kind: realserver, lan: 10.20.0.2 }
services: { web: { vip: 10.20.0.100, port: 80, mode: dr, reals: { rs1: 1 } } }
vrrp: { VI: { on: lan, id: 51, priorities: ${priorities}, addresses: [web]${extra} } }
${step === '' ? '' : `scenario:\n  - ${step}\n`}`;

function buildTestLab(...args: Parameters<typeof labYaml>): Lab {
  return parseLabText(labYaml(...args));
}

function parseLabText(text: string): Lab {
  const source = parseLabSource('lab.yaml', Buffer.from(text));
  const lab = source.ok ? resolveLab(source.value, NO_FILES) : source;
  if (!lab.ok) throw new Error(JSON.stringify(lab.error));
  return lab.value;
}

/** Describes the failovers that a fault causes: the old master, its possible successors, and whether it returns. */
function summarizeMoves(lab: Lab, text: string): readonly string[] {
  const fault = parseFault(text, lab);
  if (!fault.ok) throw new Error(fault.error);
  return predictFailovers(lab, fault.value).map(
    (m) =>
      `${m.from.name} to ${getPossibleSuccessors(m)
        .map((n) => n.name)
        .join(' or ')}${m.failsBack ? ', and back' : ''}`,
  );
}

const twoEqual = buildTestLab('{ lb1: 100, lb2: 100 }');
const threeEqual = buildTestLab('{ lb1: 100, lb2: 100, lb3: 100 }');
const equalBackups = buildTestLab('{ lb1: 150, lb2: 100, lb3: 100 }');

describe('sync group', () => {
  const group = (priorities: string) =>
    buildTestLab(
      '{ lb1: 100, lb2: 90 }',
      `, sync: G }, GW: { on: lan, id: 52, priorities: ${priorities}, addresses: [10.20.0.1], sync: G`,
    );
  it.each([
    ['{ lb1: 150, lb2: 120 }', ['lb1 to lb2, and back', 'lb1 to lb2, and back'], /lb1 is the only director/],
    // keepalived takes over all instances or none, so lb2 stays master once it has them.
    [
      '{ lb1: 150, lb2: 150 }',
      ['lb1 to lb2', 'lb1 to lb2'],
      /exactly one of lb1 and lb2 .* has the highest priority in every instance/,
    ],
    [
      '{ lb1: 120, lb2: 150 }',
      ['lb1 to lb2', 'lb1 to lb2'],
      /exactly one of lb1 and lb2 .* has the highest priority in every instance/,
    ],
  ])(
    'with %s and { lb1: 100, lb2: 90 }, prefers a director only if it wins every instance',
    (priorities, expectedMoves, master) => {
      const lab = group(priorities);
      expect(summarizeMoves(lab, 'kill:lb1')).toEqual(expectedMoves);
      expect(buildVrrpMasterCheck(requireDefined(lab.vrrp[0], 'VI')).expected).toMatch(master);
    },
  );
});

describe('preempt delay', () => {
  const masterTimeoutMs = (extra: string) =>
    buildVrrpMasterCheck(requireDefined(buildTestLab('{ lb1: 100, lb2: 90 }', extra).vrrp[0], 'VI')).waitMs ?? 0;
  it('extends the time allowed to become master', () =>
    expect(masterTimeoutMs(', preempt: 20s') - masterTimeoutMs('')).toBe(20_000));
});

describe('startup delay', () => {
  const lab = buildTestLab('{ lb1: 100, lb2: 90 }', ', startup: 12s');
  const preemptionAfter = (fault: string) => {
    const parsed = parseFault(fault, lab);
    if (!parsed.ok) throw new Error(parsed.error);
    return getPreemptionBudget(requireDefined(predictFailovers(lab, parsed.value)[0], 'move'));
  };
  it('appears in keepalived.conf', () =>
    expect(renderKeepalivedConf(lab, getNode(lab, 'lb2'), IPVS_DIALECT)).toMatch(/vrrp_startup_delay 12$/m));
  it.each(['kill:lb1', 'stop:lb1', 'kill:lb1/keepalived'])('delays preemption after %s', (fault) =>
    expect(preemptionAfter(fault).description).toMatch(/ \+ vrrp_startup_delay 12/),
  );
  it.each(['pause:lb1', 'drop-egress:lb1'])('does not apply after %s, which restarts nothing', (fault) =>
    expect(preemptionAfter(fault).description).not.toMatch(/startup/),
  );
});

describe('partition', () => {
  const lab = buildTestLab('{ lb1: 100, lb2: 90, lb3: 80 }');
  const splitInstances = (text: string) => {
    const fault = parseFault(text, lab);
    return fault.ok && findSplitBrainInstances(lab, fault.value).map((v) => v.name);
  };
  it('causes split brain if a backup is cut off from the master', () =>
    expect(splitInstances('partition:lb1+lb3')).toEqual(['VI']));
  it('selects one of the partitioned pair as master when priorities are equal', () => {
    const [vrrp] = buildTestLab('{ lb1: 100, lb2: 100, lb3: 80 }').vrrp;
    const master = (node: string, other: string) => vrrp && getRequiredMaster(vrrp, { node, other });
    expect([master('lb3', 'lb1'), master('lb3', 'lb2'), master('lb2', 'lb3')]).toEqual(['lb1', 'lb2', 'lb2']);
  });
  it('does not cause split brain between two backups that still hear the master', () =>
    expect(splitInstances('partition:lb2+lb3')).toEqual([]));
});

describe('tracked direct link between two directors', () => {
  const trackedLinkLab = (lb3: string, extra = '') =>
    parseLabText(
      labYaml('{ lb1: 100, lb2: 90 }', `, track: [{ segment: cable }]${extra}`)
        .replace('segments: { ', 'segments: { cable: 10.9.0.0/24, ')
        .replace('10.20.0.11', '10.20.0.11, cable: 10.9.0.11')
        .replace('10.20.0.12', '10.20.0.12, cable: 10.9.0.12')
        .replace('10.20.0.13', `10.20.0.13${lb3}`),
    );
  it.each(['', ', startup: 12s'])(
    'leaves the instance without a master from the cut until a new election%s',
    (extra) => {
      const lab = trackedLinkLab('', extra);
      expect(summarizeMoves(lab, 'cut:lb1@cable')).toEqual([]);
      const fault = parseFault('cut:lb1@cable', lab);
      expect(
        fault.ok && getServiceRecoveryBudget(lab, requireDefined(lab.services[0], 'web'), fault.value)?.description,
      ).toMatch(/^master election: 3 × [^+]* \+ [^+]*$/);
    },
  );
  it("also affects the master when cut at the backup's end", () => {
    const lab = trackedLinkLab('');
    const cut = parseFault('cut:lb2@cable', lab);
    expect(cut.ok && findMasterlessInstances(lab, cut.value).map((v) => v.name)).toEqual(['VI']);
    expect(getOutageBudget(getPhases(lab, 'cut:lb2@cable')[0], requireDefined(lab.services[0], 'web'))).toBeUndefined();
  });
  it('fails over normally if a switch keeps the carrier up for the other director', () =>
    expect(summarizeMoves(trackedLinkLab(', cable: 10.9.0.13'), 'cut:lb1@cable')).toEqual(['lb1 to lb2, and back']));
});

describe('positive track weight', () => {
  const track = (weight: number) => `, track: [{ script: test -e /up, weight: ${weight} }]`;
  const member = (lab: Lab, name: string) =>
    requireDefined(
      lab.vrrp[0]?.members.find((m) => m.node === name),
      name,
    );
  it('is added to the priority by keepalived while the tracked object is healthy', () => {
    const lab = buildTestLab('{ lb1: 100, lb2: 80 }', track(30));
    expect(member(lab, 'lb1')).toMatchObject({ priority: 130, configuredPriority: 100 });
    const conf = renderKeepalivedConf(lab, getNode(lab, 'lb1'), IPVS_DIALECT);
    expect(conf).toMatch(/priority 100\n/);
    expect(conf).toMatch(/weight 30\n/);
  });
  it('caps the priority at 254, which can cause a tie', () => {
    const lab = buildTestLab('{ lb1: 250, lb2: 240 }', track(20));
    expect(lab.vrrp[0]?.members.map((m) => m.priority)).toEqual([254, 254]);
    expect(summarizeMoves(lab, 'kill:lb1')).toEqual(['lb1 to lb2']);
  });
  it('rejects zero', () =>
    expect(collectLabErrors(labYaml('{ lb1: 100, lb2: 80 }', track(0))).join('\n')).toMatch(
      /expected an integer from -253 to -1, or from 1 to 253/,
    ));
});

describe('fault on a director with equal priority', () => {
  it('treats the target as master, and does not fail back', () => {
    expect(summarizeMoves(twoEqual, 'kill:lb1')).toEqual(['lb1 to lb2']);
    expect(summarizeMoves(twoEqual, 'kill:lb2')).toEqual(['lb2 to lb1']);
    expect(summarizeMoves(twoEqual, 'stop:lb2/keepalived')).toEqual(['lb2 to lb1']);
    expect(summarizeMoves(twoEqual, 'kill:rs1')).toEqual([]);
  });
  it('allows any other director to take over', () => {
    expect(summarizeMoves(threeEqual, 'kill:lb2')).toEqual(['lb2 to lb3 or lb1']);
    expect(summarizeMoves(equalBackups, 'kill:lb1')).toEqual(['lb1 to lb3 or lb2, and back']);
    expect(summarizeMoves(equalBackups, 'kill:lb2')).toEqual([]);
  });
  it('resolves split brain in favor of the higher address', () => {
    expect(summarizeMoves(twoEqual, 'drop-egress:lb1')).toEqual(['lb1 to lb2']);
    expect(summarizeMoves(twoEqual, 'drop-egress:lb2')).toEqual(['lb2 to lb1, and back']);
    expect(summarizeMoves(twoEqual, 'pause:lb2')).toEqual(['lb2 to lb1, and back']);
  });
  it('without preemption, fails back only to a director that never left the master state', () => {
    const noPreemptLab = buildTestLab('{ lb1: 100, lb2: 80 }', ', preempt: false');
    expect(summarizeMoves(noPreemptLab, 'kill:lb1')).toEqual(['lb1 to lb2']);
    expect(summarizeMoves(noPreemptLab, 'drop-egress:lb1')).toEqual(['lb1 to lb2, and back']);
    expect(summarizeMoves(buildTestLab('{ lb1: 100, lb2: 80 }'), 'kill:lb1')).toEqual(['lb1 to lb2, and back']);
  });
});

describe('equal priorities', () => {
  it('start all directors as backup', () => {
    for (const name of ['lb1', 'lb2'])
      expect(renderKeepalivedConf(twoEqual, getNode(twoEqual, name), IPVS_DIALECT)).toMatch(/state BACKUP/);
    expect(renderKeepalivedConf(equalBackups, getNode(equalBackups, 'lb1'), IPVS_DIALECT)).toMatch(/state MASTER/);
  });
  it('expect exactly one master, which can be either director', () => {
    expect(buildVrrpMasterCheck(requireDefined(twoEqual.vrrp[0], 'VI')).expected).toMatch(
      /^exactly one of lb2 and lb1 sends adverts/,
    );
    expect(buildVrrpMasterCheck(requireDefined(equalBackups.vrrp[0], 'VI')).expected).toMatch(
      /^lb1 is the only director/,
    );
  });
});
