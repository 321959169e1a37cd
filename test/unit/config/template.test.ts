import { describe, expect, it } from 'vitest';
import { readLab } from '../../../src/config/read.ts';
import { parseLabSource } from '../../../src/config/source.ts';
import {
  type LabTemplate,
  renderTemplate,
  TEMPLATE_ARMS,
  TEMPLATE_FAMILIES,
  TEMPLATE_HA,
  TEMPLATE_MODES,
  TEMPLATE_PROTOCOLS,
  validateTemplate,
} from '../../../src/config/template.ts';
import { formatDiagnostic } from '../../../src/core/errors/diagnostic.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { estimateLabMemoryMb, estimateResourceDemand, runWithinCapacity } from '../../../src/deploy/pool.ts';
import { buildGraph } from '../../../src/report/graph/graph.ts';
import { renderGraphSvg } from '../../../src/report/graph/svg.ts';
import { renderGraphMermaid, renderGraphText } from '../../../src/report/graph/text.ts';
import { NO_FILES } from '../../support/lab-fixtures.ts';
import { resolveLab } from '../../support/resolve-lab.ts';

function parseYaml(text: string): Lab {
  const source = parseLabSource('lab.yaml', Buffer.from(text));
  const lab = source.ok ? resolveLab(source.value, NO_FILES) : source;
  if (!lab.ok) throw new Error(lab.error.map(formatDiagnostic).join('\n'));
  return lab.value;
}

const allTemplates: LabTemplate[] = TEMPLATE_MODES.flatMap((mode) =>
  TEMPLATE_ARMS.flatMap((arm) =>
    TEMPLATE_FAMILIES.flatMap((family) =>
      TEMPLATE_PROTOCOLS.flatMap((protocol) =>
        TEMPLATE_HA.map((ha) => ({ name: 'mine', mode, arm, family, protocol, ha })),
      ),
    ),
  ),
);

describe('lab init', () => {
  it('generates a valid lab for every supported combination of options', () => {
    const supported = allTemplates.filter((template) => validateTemplate(template) === undefined);
    expect(supported.length).toBeGreaterThan(60);
    for (const template of supported)
      expect(
        parseYaml(renderTemplate(template)).services.length + parseYaml(renderTemplate(template)).snat.length,
      ).toBeGreaterThan(0);
  });

  it('explains why a combination is unsupported', () => {
    expect(validateTemplate({ name: 'x', mode: 'snat', arm: 'one', family: '4', protocol: 'tcp', ha: 'ospf' })).toMatch(
      /no VIP/,
    );
  });
});

const twoArmTemplate: LabTemplate = { name: 'pic', mode: 'dr', arm: 'two', family: '4', protocol: 'tcp', ha: 'none' };

describe('topology diagram', () => {
  const graph = buildGraph(parseYaml(renderTemplate(twoArmTemplate)));

  it('draws nodes attached to their segments as text', () => {
    expect(renderGraphText(graph)).toBe(`pic: lab init (dr, two segments, IPv4)

                  client        lb1                gw                  rs1               rs2
                  client        director           switch              realserver        realserver
                  │             │                  │                   │                 │
wan ──────────────●─────────────●──────────────────●───────────────────┼─────────────────┼─────────────────
10.0.0.0/24         10.0.0.48   │ 10.0.0.1         │ 10.0.0.254        │                 │
                                │ VIP 10.0.0.100   │                   │                 │
lan ────────────────────────────●──────────────────●───────────────────●─────────────────●─────────────────
192.168.100.0/24                  192.168.100.1      192.168.100.254     192.168.100.2     192.168.100.3

rs1: VIP 10.0.0.100 on lo
rs2: VIP 10.0.0.100 on lo

web  tcp 10.0.0.100:80  dr, rr
  request  client → lb1 → rs1, rs2, still to 10.0.0.100
  reply    rs1, rs2 → client, from 10.0.0.100`);
  });

  it('continues below if the terminal is too narrow', () => {
    const text = renderGraphText(graph, 80);
    expect(text.split('\n').filter((line) => line.length > 80)).toEqual([]);
    expect(text.match(/^[wl]an /gm)).toEqual(['wan ', 'lan ', 'lan ']);
    expect(text.match(/●/g)).toEqual(renderGraphText(graph).match(/●/g));
  });

  it('includes every node, segment and address in Mermaid and SVG', () => {
    for (const text of [renderGraphMermaid(graph), renderGraphSvg(graph)])
      for (const word of ['client', 'lb1', 'gw', 'rs2', 'wan', 'lan', '192.168.100.254', 'VIP 10.0.0.100'])
        expect(text).toContain(word);
  });
});

describe('running labs in parallel', () => {
  const signal = new AbortController().signal;
  const run = async (memoryNeedsMb: readonly number[], labs: number, memoryMb: number, slotsPerLab = 1) => {
    let active = 0;
    let max = 0;
    const done = await runWithinCapacity(
      memoryNeedsMb,
      (n) => ({ labs: slotsPerLab, memoryMb: n }),
      { labs, memoryMb, description: '' },
      async (n) => {
        active++;
        max = Math.max(max, active);
        await new Promise((resolve) => setImmediate(resolve));
        active--;
        return n;
      },
      signal,
    );
    return { done, most: max };
  };

  it('respects the concurrency limit and returns results in order', async () =>
    expect(await run([1, 2, 3, 4, 5], 2, 100)).toEqual({ done: [1, 2, 3, 4, 5], most: 2 }));
  it('respects the memory limit', async () => expect((await run([60, 60, 60], 3, 100)).most).toBe(1));
  it('runs a lab alone if it exceeds the memory limit', async () =>
    expect(await run([600, 10], 2, 100)).toEqual({ done: [600, 10], most: 1 }));
  it('runs fewer CPU-heavy labs at a time, but always at least one', async () => {
    expect((await run([1, 1, 1, 1], 4, 100, 2)).most).toBe(2);
    expect((await run([1, 1], 2, 100, 3)).most).toBe(1);
  });
  it.each([
    ['fnat-keepalived', 1],
    ['long-connections', 2],
    ['dr-ospf', 3],
    ['kni', 3],
  ])('counts %s as %d labs', (name, count) => {
    const lab = readLab(`labs/${name}/lab.yaml`);
    expect(lab.ok && estimateResourceDemand(lab.value).labs).toBe(count);
  });
  it('throws the first error after the other labs have settled', async () => {
    const work = async (n: number) => {
      if (n === 1) throw new Error('one');
      return n;
    };
    await expect(
      runWithinCapacity(
        [1, 2],
        () => ({ labs: 1, memoryMb: 1 }),
        { labs: 2, memoryMb: 9, description: '' },
        work,
        signal,
      ),
    ).rejects.toThrow('one');
  });
  it('retries a lab alone after all others have finished', async () => {
    const events: string[] = [];
    const nextTick = () => new Promise((resolve) => setImmediate(resolve));
    const work = async (n: number, waitForExclusive: () => Promise<void>) => {
      events.push(`${n} begins`);
      await nextTick();
      if (n < 3) {
        await waitForExclusive();
        events.push(`${n} alone`);
        await nextTick();
        if (n === 1) await waitForExclusive();
      }
      events.push(`${n} ends`);
      return n;
    };
    const done = await runWithinCapacity(
      [1, 2, 3, 4],
      () => ({ labs: 1, memoryMb: 1 }),
      { labs: 2, memoryMb: 9, description: '' },
      work,
      signal,
    );
    expect(done).toEqual([1, 2, 3, 4]);
    expect(events.slice(0, 6).sort()).toEqual(['1 begins', '2 begins', '3 begins', '3 ends', '4 begins', '4 ends']);
    expect(events.slice(6)).toEqual(['1 alone', '2 alone', '2 ends', '1 ends']);
  });
  it('reserves more memory for nodes with guest kernels', () =>
    expect(estimateLabMemoryMb(parseYaml(renderTemplate({ ...twoArmTemplate, mode: 'tun' })))).toBeGreaterThan(
      estimateLabMemoryMb(parseYaml(renderTemplate(twoArmTemplate))),
    ));
});
