import { describe, expect, it } from 'vitest';
import { masterCheck } from '../../src/checks/adverts.ts';
import type { Testbed } from '../../src/checks/bed.ts';
import { keepsCheck, takeoverCheck } from '../../src/checks/takeover.ts';
import { DIALECT } from '../../src/drivers/ipvs/dialect.ts';
import { keepalivedConf } from '../../src/drivers/keepalived-conf.ts';
import { movesOf, orphanedBy, splitBy, successorsOf } from '../../src/faults/moves.ts';
import { parseFault } from '../../src/faults/parse.ts';
import { checkLab } from '../../src/lab/resolve.ts';
import { readSource } from '../../src/lab/source.ts';
import type { Lab } from '../../src/model/lab.ts';
import { found, macsOf, nodeOf } from '../../src/model/lookup.ts';
import { outageBudget, preemption, regaining } from '../../src/scenario/budget.ts';
import { masterBefore } from '../../src/scenario/prepare.ts';
import { mistakesOf, NO_FILES } from './lab.ts';

const file = (priorities: string, more = '', step = '') => `lab: equal
segments: { lan: 10.20.0.0/24 }
nodes:
  client: { kind: client, lan: 10.20.0.48 }
  lb1: { kind: director, lan: 10.20.0.11 }
  lb2: { kind: director, lan: 10.20.0.12 }
  lb3: { kind: director, lan: 10.20.0.13 }
  rs1: { kind: realserver, lan: 10.20.0.2 }
services: { web: { vip: 10.20.0.100, port: 80, mode: dr, reals: { rs1: 1 } } }
vrrp: { VI: { on: lan, id: 51, priorities: ${priorities}, addresses: [web]${more} } }
${step === '' ? '' : `scenario:\n  - ${step}\n`}`;

function labOf(...texts: Parameters<typeof file>): Lab {
  return read(file(...texts));
}

function read(text: string): Lab {
  const source = readSource('lab.yaml', Buffer.from(text));
  const lab = source.ok ? checkLab(source.value, NO_FILES) : source;
  if (!lab.ok) throw new Error(JSON.stringify(lab.error));
  return lab.value;
}

/** Describes the failovers that a fault causes: the old master, its possible successors, and whether it returns. */
function moves(lab: Lab, text: string): readonly string[] {
  const fault = parseFault(text, lab);
  if (!fault.ok) throw new Error(fault.error);
  return movesOf(lab, fault.value).map(
    (m) =>
      `${m.from.name} to ${successorsOf(m)
        .map((n) => n.name)
        .join(' or ')}${m.returns ? ', and back' : ''}`,
  );
}

const two = labOf('{ lb1: 100, lb2: 100 }');
const three = labOf('{ lb1: 100, lb2: 100, lb3: 100 }');
const above = labOf('{ lb1: 150, lb2: 100, lb3: 100 }');

describe('sync group', () => {
  const group = (priorities: string) =>
    labOf(
      '{ lb1: 100, lb2: 90 }',
      `, sync: G }, GW: { on: lan, id: 52, priorities: ${priorities}, addresses: [10.20.0.1], sync: G`,
    );
  it.each([
    ['{ lb1: 150, lb2: 120 }', ['lb1 to lb2, and back', 'lb1 to lb2, and back'], /lb1 is the only director/],
    // keepalived takes over all instances or none, so lb2 stays master once it has them.
    [
      '{ lb1: 150, lb2: 150 }',
      ['lb1 to lb2', 'lb1 to lb2'],
      /exactly one of lb1 and lb2 .* comes first in every instance/,
    ],
    [
      '{ lb1: 120, lb2: 150 }',
      ['lb1 to lb2', 'lb1 to lb2'],
      /exactly one of lb1 and lb2 .* comes first in every instance/,
    ],
  ])(
    'with %s and { lb1: 100, lb2: 90 }, prefers a director only if it wins every instance',
    (priorities, moved, master) => {
      const lab = group(priorities);
      expect(moves(lab, 'kill:lb1')).toEqual(moved);
      expect(masterCheck(found(lab.vrrp[0], 'VI')).promise).toMatch(master);
    },
  );
});

describe('preempt delay', () => {
  const within = (more: string) => masterCheck(found(labOf('{ lb1: 100, lb2: 90 }', more).vrrp[0], 'VI')).within;
  it('extends the time allowed to become master', () => expect(within(', preempt: 20s') - within('')).toBe(20_000));
});

describe('startup delay', () => {
  const lab = labOf('{ lb1: 100, lb2: 90 }', ', startup: 12s');
  const back = (fault: string) => {
    const parsed = parseFault(fault, lab);
    if (!parsed.ok) throw new Error(parsed.error);
    return preemption(found(movesOf(lab, parsed.value)[0], 'move'));
  };
  it('appears in keepalived.conf', () =>
    expect(keepalivedConf(lab, nodeOf(lab, 'lb2'), DIALECT)).toMatch(/vrrp_startup_delay 12$/m));
  it.each(['kill:lb1', 'stop:lb1', 'kill:lb1/keepalived'])('delays preemption after %s', (fault) =>
    expect(back(fault).words).toMatch(/ \+ vrrp_startup_delay 12/),
  );
  it.each(['pause:lb1', 'mute:lb1'])('does not apply after %s, which restarts nothing', (fault) =>
    expect(back(fault).words).not.toMatch(/startup/),
  );
});

describe('partition', () => {
  const lab = labOf('{ lb1: 100, lb2: 90, lb3: 80 }');
  const split = (text: string) => {
    const fault = parseFault(text, lab);
    return fault.ok && splitBy(lab, fault.value).map((v) => v.name);
  };
  it('causes split brain if a backup is cut off from the master', () =>
    expect(split('partition:lb1+lb3')).toEqual(['VI']));
  it('selects one of the partitioned pair as master when priorities are equal', () => {
    const [vrrp] = labOf('{ lb1: 100, lb2: 100, lb3: 80 }').vrrp;
    const master = (node: string, other: string) => vrrp && masterBefore(vrrp, { node, other });
    expect([master('lb3', 'lb1'), master('lb3', 'lb2'), master('lb2', 'lb3')]).toEqual(['lb1', 'lb2', 'lb2']);
  });
  it('does not cause split brain between two backups that still hear the master', () =>
    expect(split('partition:lb2+lb3')).toEqual([]));
});

describe('tracked direct link between two directors', () => {
  const tracked = (lb3: string, more = '') =>
    read(
      file('{ lb1: 100, lb2: 90 }', `, track: [{ segment: cable }]${more}`)
        .replace('segments: { ', 'segments: { cable: 10.9.0.0/24, ')
        .replace('10.20.0.11', '10.20.0.11, cable: 10.9.0.11')
        .replace('10.20.0.12', '10.20.0.12, cable: 10.9.0.12')
        .replace('10.20.0.13', `10.20.0.13${lb3}`),
    );
  it.each(['', ', startup: 12s'])(
    'leaves the instance without a master from the cut until a new election%s',
    (more) => {
      const lab = tracked('', more);
      expect(moves(lab, 'cut:lb1@cable')).toEqual([]);
      const fault = parseFault('cut:lb1@cable', lab);
      expect(fault.ok && regaining(lab, found(lab.services[0], 'web'), fault.value)?.words).toMatch(
        /^a master again: 3 × [^+]* \+ [^+]*$/,
      );
    },
  );
  it("also affects the master when cut at the backup's end", () => {
    const lab = tracked('');
    const cut = parseFault('cut:lb2@cable', lab);
    expect(cut.ok && orphanedBy(lab, cut.value).map((v) => v.name)).toEqual(['VI']);
    expect(cut.ok && outageBudget(lab, found(lab.services[0], 'web'), cut.value, [])).toBeUndefined();
  });
  it('fails over normally if a switch keeps the carrier up for the other director', () =>
    expect(moves(tracked(', cable: 10.9.0.13'), 'cut:lb1@cable')).toEqual(['lb1 to lb2, and back']));
});

describe('positive track weight', () => {
  const track = (weight: number) => `, track: [{ script: test -e /up, weight: ${weight} }]`;
  const member = (lab: Lab, name: string) =>
    found(
      lab.vrrp[0]?.members.find((m) => m.node === name),
      name,
    );
  it('is added to the priority by keepalived while the tracked object is healthy', () => {
    const lab = labOf('{ lb1: 100, lb2: 80 }', track(30));
    expect(member(lab, 'lb1')).toMatchObject({ priority: 130, configured: 100 });
    const conf = keepalivedConf(lab, nodeOf(lab, 'lb1'), DIALECT);
    expect(conf).toMatch(/priority 100\n/);
    expect(conf).toMatch(/weight 30\n/);
  });
  it('caps the priority at 254, which can cause a tie', () => {
    const lab = labOf('{ lb1: 250, lb2: 240 }', track(20));
    expect(lab.vrrp[0]?.members.map((m) => m.priority)).toEqual([254, 254]);
    expect(moves(lab, 'kill:lb1')).toEqual(['lb1 to lb2']);
  });
  it('rejects zero', () =>
    expect(mistakesOf(file('{ lb1: 100, lb2: 80 }', track(0))).join('\n')).toMatch(
      /expected a whole number from -253 to -1, or from 1 to 253/,
    ));
});

describe('fault on a director with equal priority', () => {
  it('treats the target as master, and does not fail back', () => {
    expect(moves(two, 'kill:lb1')).toEqual(['lb1 to lb2']);
    expect(moves(two, 'kill:lb2')).toEqual(['lb2 to lb1']);
    expect(moves(two, 'stop:lb2/keepalived')).toEqual(['lb2 to lb1']);
    expect(moves(two, 'kill:rs1')).toEqual([]);
  });
  it('allows any other director to take over', () => {
    expect(moves(three, 'kill:lb2')).toEqual(['lb2 to lb3 or lb1']);
    expect(moves(above, 'kill:lb1')).toEqual(['lb1 to lb3 or lb2, and back']);
    expect(moves(above, 'kill:lb2')).toEqual([]);
  });
  it('resolves split brain in favor of the higher address', () => {
    expect(moves(two, 'mute:lb1')).toEqual(['lb1 to lb2']);
    expect(moves(two, 'mute:lb2')).toEqual(['lb2 to lb1, and back']);
    expect(moves(two, 'pause:lb2')).toEqual(['lb2 to lb1, and back']);
  });
  it('without preemption, fails back only to a director that never left the master state', () => {
    const off = labOf('{ lb1: 100, lb2: 80 }', ', preempt: false');
    expect(moves(off, 'kill:lb1')).toEqual(['lb1 to lb2']);
    expect(moves(off, 'mute:lb1')).toEqual(['lb1 to lb2, and back']);
    expect(moves(labOf('{ lb1: 100, lb2: 80 }'), 'kill:lb1')).toEqual(['lb1 to lb2, and back']);
  });
});

describe('equal priorities', () => {
  it('start all directors as backup', () => {
    for (const name of ['lb1', 'lb2']) expect(keepalivedConf(two, nodeOf(two, name), DIALECT)).toMatch(/state BACKUP/);
    expect(keepalivedConf(above, nodeOf(above, 'lb1'), DIALECT)).toMatch(/state MASTER/);
  });
  it('expect exactly one master, which can be either director', () => {
    expect(masterCheck(found(two.vrrp[0], 'VI')).promise).toMatch(/^exactly one of lb2 and lb1 sends adverts/);
    expect(masterCheck(found(above.vrrp[0], 'VI')).promise).toMatch(/^lb1 is the only director/);
  });
  it('let a failover target either director, but reject an unpredictable successor', () => {
    const failover = (kill: string, to: string, priorities: string) =>
      mistakesOf(file(priorities, '', `failover: { service: web, kill: ${kill}, to: ${to} }`)).join('\n');
    expect(failover('lb2', 'lb1', '{ lb1: 100, lb2: 100 }')).toBe('');
    expect(failover('lb1', 'lb2', '{ lb1: 100, lb2: 100 }')).toBe('');
    expect(failover('lb2', 'lb1', '{ lb1: 100, lb2: 100, lb3: 100 }')).toMatch(/have the same priority, and either/);
    expect(failover('lb3', 'lb1', '{ lb1: 100, lb2: 100, lb3: 80 }')).toMatch(/"lb3" is not the master/);
  });
});

type AdvertSpec = readonly [by: string, ms: number];

/** Creates a testbed whose capture contains the given adverts and ends at `untilMs`. */
function bedOf(lab: Lab, upTo: number, adverts: readonly AdvertSpec[]): Testbed {
  const vrrp = found(lab.vrrp[0], 'VI');
  const packets = adverts.map(([name, ms]) => {
    const srcMac = macsOf(nodeOf(lab, name))[0];
    return { kind: 'vrrp', at: ms * 1000, segment: 'lan', srcMac, src: '10.20.0.11', id: vrrp.id, priority: 100 };
  });
  return { wire: { newest: upTo * 1000, since: () => packets } } as unknown as Testbed;
}

describe('former master after a takeover', () => {
  const fault = parseFault('kill:lb2', two);
  if (!fault.ok) throw new Error(fault.error);
  const check = keepsCheck('return.nopreempt', found(movesOf(two, fault.value)[0], 'move'), { at: 0, done: 2000 });
  const look = async (upTo: number, ...adverts: readonly AdvertSpec[]) => check.look(bedOf(two, upTo, adverts));

  it('must stay a backup for as long as an election takes', async () => {
    expect(await look(1000, ['lb1', 900])).toMatchObject({ ok: false });
    expect(await look(6700, ['lb1', 900], ['lb1', 6600])).toMatchObject({ ok: true });
  });
  it('has its startup time added to that period', async () => {
    expect(await look(4000, ['lb1', 900], ['lb1', 3900])).toMatchObject({ ok: false });
  });
  it('must not send an advert', async () =>
    expect(await look(4700, ['lb1', 900], ['lb2', 1200])).toMatchObject({
      ok: false,
      final: true,
      seen: 'lb2 sent an advert after 1.20 s',
    }));
  it('fails the check if no other director sends adverts', async () =>
    expect(await look(9000)).toMatchObject({ ok: false }));
});

describe('takeover with several candidates', () => {
  const fault = parseFault('kill:lb2', three);
  if (!fault.ok) throw new Error(fault.error);
  const move = found(movesOf(three, fault.value)[0], 'move');
  const check = takeoverCheck('it', move, { at: 0, done: 0 }, { ms: 3000, words: 'three adverts' }, { silences: true });
  const look = async (upTo: number, ...adverts: readonly AdvertSpec[]) => check.look(bedOf(three, upTo, adverts));

  it('accepts any candidate', async () => {
    expect(check.promise).toMatch(/^lb3 or lb1 becomes the only master/);
    expect(await look(5000, ['lb1', 3000], ['lb1', 4000])).toMatchObject({ ok: true });
    expect(await look(5000, ['lb3', 3000], ['lb3', 4000])).toMatchObject({ ok: true });
  });
  it('tolerates two masters only briefly', async () => {
    expect(await look(6000, ['lb1', 3000], ['lb3', 3005], ['lb3', 4000], ['lb3', 5000])).toMatchObject({ ok: true });
    const both = await look(6000, ['lb1', 3000], ['lb3', 3005], ['lb1', 4500], ['lb3', 5000]);
    expect(both).toMatchObject({ ok: false, seen: expect.stringMatching(/lb1 still sent/) });
  });
});
