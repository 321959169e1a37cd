import { describe, expect, it } from 'vitest';
import { listLabNames } from '../../../src/config/discovery.ts';
import { readLab } from '../../../src/config/read.ts';
import { parseLabSource } from '../../../src/config/source.ts';
import { formatDiagnostic } from '../../../src/core/errors/diagnostic.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { NO_FILES } from '../../support/lab-fixtures.ts';
import { resolveLab } from '../../support/resolve-lab.ts';

function labFromObject(file: object): Lab {
  const source = parseLabSource('lab.yaml', Buffer.from(JSON.stringify(file)));
  const result = source.ok ? resolveLab(source.value, NO_FILES) : source;
  if (!result.ok) throw new Error(result.error.map(formatDiagnostic).join('\n'));
  return result.value;
}

/** Returns the MAC addresses of all interfaces, bonds and bridges. VLANs inherit theirs and tunnels have none. */
function collectMacs(lab: Lab): readonly string[] {
  return lab.nodes.flatMap((n) => [
    ...n.interfaces.map((i) => i.mac),
    ...n.devices.filter((d) => d.kind === 'bond' || d.kind === 'bridge').map((d) => d.mac),
  ]);
}

/** Creates a deterministic pseudorandom number generator (mulberry32). */
function seededRandom(seed: number): (limit: number) => number {
  let state = seed;
  return (limit) => {
    state = (state + 0x6d2b79f5) | 0;
    let t = Math.imul(state ^ (state >>> 15), 1 | state);
    t = (t + Math.imul(t ^ (t >>> 7), 61 | t)) ^ t;
    return ((t ^ (t >>> 14)) >>> 0) % limit;
  };
}

/** Generates a lab in which many IPv4 and IPv6 addresses share their last bytes. */
function collisionProneLab(seed: number): object {
  const randomInt = seededRandom(seed);
  const segments = Object.fromEntries(
    Array.from({ length: 6 }, (_, i) => [
      `s${i}`,
      i === 5 ? 'none' : [`10.${i}.0.0/16`, `fd0${i}::/64`, `fd1${i}:0:0:1::/64`],
    ]),
  );
  const used = new Set<string>();
  const address = (segment: number) => {
    const suffix = 1 + randomInt(40);
    const text =
      [`10.${segment}.0.${suffix}`, `fd0${segment}::${suffix}`, `fd1${segment}:0:0:1::${suffix}`][randomInt(3)] ?? '';
    if (used.has(text)) return 'none';
    used.add(text);
    return text;
  };
  const nodes = Object.fromEntries(
    Array.from({ length: 20 }, (_, n) => [
      `n${n}`,
      {
        kind: 'host',
        ...Object.fromEntries(Array.from({ length: 1 + randomInt(4) }, (_, s) => [`s${s}`, address(s)])),
        s5: 'none',
        interfaces: [{ on: 's5' }, { on: 's5' }],
        devices: { bond1: { bond: 1, over: 's5' }, br0: { bridge: true }, vlan7: { vlan: 7, over: 'bond1' } },
      },
    ]),
  );
  return { lab: 'x', segments, nodes };
}

describe('MAC addresses', () => {
  it('differ for IPv6 addresses with the same last four bytes', () => {
    const lab = labFromObject({
      lab: 'x',
      segments: { lan: ['fd01::/64', 'fd02::/64'] },
      nodes: { a: { kind: 'host', lan: 'fd01::1' }, b: { kind: 'host', lan: 'fd02::1' } },
    });
    expect(collectMacs(lab)).toEqual(['02:06:00:00:00:01', expect.stringMatching(/^02:ff:(..:){3}..$/)]);
  });

  it('are unique in generated labs', () => {
    for (let seed = 1; seed <= 50; seed++) {
      const allMacs = collectMacs(labFromObject(collisionProneLab(seed)));
      expect(allMacs.length).toBeGreaterThan(100);
      expect(new Set(allMacs).size, `seed ${seed}`).toBe(allMacs.length);
      for (const mac of allMacs) expect(mac).toMatch(/^02:(00|06|ff)(:[0-9a-f]{2}){4}$/);
    }
  });

  it('are unique in the bundled labs and encode the IPv4 address', () => {
    for (const name of listLabNames()) {
      const lab = readLab(`labs/${name}/lab.yaml`);
      if (!lab.ok) throw new Error(name);
      const allMacs = collectMacs(lab.value);
      expect(new Set(allMacs).size, name).toBe(allMacs.length);
      for (const { interfaces } of lab.value.nodes)
        for (const { mac, addresses } of interfaces)
          if (addresses[0] && !addresses[0].address.includes(':'))
            expect(mac).toBe(`02:00:${addresses[0].address.split('.').map(toHexByte).join(':')}`);
    }
  });
});

function toHexByte(byte: string): string {
  return Number(byte).toString(16).padStart(2, '0');
}
