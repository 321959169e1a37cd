import { describe, expect, it, vi } from 'vitest';
import { expandMatrix, parseAxis } from '../../../src/app/cli/matrix.ts';
import { loadLab } from '../../../src/app/library/load-lab.ts';
import { formatMatrixSummary } from '../../../src/report/terminal/format.ts';
import type { Report } from '../../../src/verify/results/history.ts';

const axes = (...specs: string[]) =>
  specs.map((spec) => {
    const axis = parseAxis(spec);
    if (typeof axis === 'string') throw new Error(axis);
    return axis;
  });

it.each([
  [{ qemu: '6.1' }, 'qemu'],
  [{ qemu: '6.1', kernel: 'uml' }, 'uml'],
  [{}, 'auto'],
] as const)('options %j run the director on kernel %s', (options, kernel) => {
  vi.stubEnv('LAB_QEMU', '');
  expect(loadLab('dr-one-arm', options).nodes.find((n) => n.kind === 'director')?.kernel).toBe(kernel);
  vi.unstubAllEnvs();
});

describe('a test matrix', () => {
  it('lists every combination with the last axis varying fastest; a qemu axis implies the QEMU kernel', () => {
    const cells = expandMatrix(axes('qemu=5.10,6.1', 'keepalived=image,./mine'), {});
    expect(cells.map((c) => c.label)).toEqual([
      'qemu=5.10 keepalived=image',
      'qemu=5.10 keepalived=./mine',
      'qemu=6.1 keepalived=image',
      'qemu=6.1 keepalived=./mine',
    ]);
    expect(cells[2]).toMatchObject({ number: 3, options: { kernel: 'qemu', qemu: '6.1', keepalived: '' } });
  });

  it('respects an explicit kernel axis or option', () => {
    expect(expandMatrix(axes('kernel=uml,qemu', 'qemu=6.1'), {}).map((c) => c.options.kernel)).toEqual(['uml', 'qemu']);
    expect(expandMatrix(axes('qemu=6.1'), { kernel: 'auto' })[0]?.options.kernel).toBeUndefined();
  });

  it('runs a kernel version under QEMU', () => {
    const cells = expandMatrix(axes('kernel=uml,5.10'), {});
    expect(cells.map((c) => [c.label, c.options])).toEqual([
      ['kernel=uml', { kernel: 'uml' }],
      ['kernel=5.10', { kernel: 'qemu', qemu: '5.10' }],
    ]);
    expect(() => expandMatrix(axes('kernel=uml,5.10', 'qemu=6.1'), {})).toThrow('both specify kernel versions');
  });

  it.each([
    [
      'colour=red',
      /^expected AXIS=VALUE,VALUE, such as qemu=5.10,6.1, where AXIS is one of kernel, driver, dpvs, qemu, keepalived, haproxy, nginx, frr/,
    ],
    ['kernel', /^each value of kernel must be one of host, uml, qemu/],
    ['kernel=linux', /^each value of kernel must be one of host, uml, qemu, 5.10, 6.1, 6.12$/],
    ['kernel=5.9', /^each value of kernel must be one of host, uml, qemu, 5.10/],
    [
      'keepalived=image,',
      /^each value of keepalived must be `image` for the bundled version, or the executable you built, .* or a version packaged by Debian/,
    ],
  ])('rejects %s and lists the valid values', (spec, expected) => expect(parseAxis(spec)).toMatch(expected));

  it('does not mix the outages of different clients, services or steps', () => {
    const counts = { passed: 1, failed: 0, inconclusive: 0, blocked: 0, warning: 0, measured: 0, skipped: 0 };
    const results = (
      [
        ['kill', 'web, near', 0],
        ['kill', 'web, far', 3000],
        ['kill', 'web, far', 3200],
        ['cut', 'web, far', 600],
      ] as const
    ).map(([step, subject, outageMs]) => ({ id: 'failover.outage', step, subject, metrics: { outageMs } }));
    const report = { lab: 'pair', ms: 1000, counts, results } as unknown as Report;
    expect(formatMatrixSummary([report], counts, 0)).toContain('outage 3.00 s to 3.20 s (web, far)');
  });

  it('prints the verdict, counts and outages of each combination', () => {
    const report = (cell: string, outageMs: number, failed: number) =>
      ({
        lab: `pair-${cell.length}`,
        cell,
        ms: 1000,
        interrupted: false,
        counts: { passed: 3, failed, inconclusive: 0, blocked: 0, warning: 0, measured: 0, skipped: 0 },
        results: [{ id: 'fault.outage', metrics: { outageMs } }],
      }) as unknown as Report;
    const text = formatMatrixSummary(
      [report('qemu=6.1', 3000, 0), report('qemu=5.10', 3500, 1)],
      { passed: 6, failed: 1, inconclusive: 0, blocked: 0, warning: 0, measured: 0, skipped: 0 },
      2000,
    );
    expect(text.split('\n')).toEqual([
      'passed  qemu=6.1   pair-8  3 passed, 0 failed  outage 3.00 s',
      'FAILED  qemu=5.10  pair-9  3 passed, 1 failed  outage 3.50 s',
      '1 of 2 runs passed: 6 passed, 1 failed in 2.00 s',
    ]);
    const { counts: _, results: __, ...baseReport } = report('frr=9', 0, 0);
    const skipped = { passed: 0, failed: 0, inconclusive: 0, blocked: 0, warning: 0, measured: 0, skipped: 3 };
    const skippedReport = {
      ...baseReport,
      counts: skipped,
      results: [],
      error: 'it has no such version\nin more words',
    } as unknown as Report;
    expect(formatMatrixSummary([skippedReport], skipped, 0).split('\n')).toEqual([
      expect.stringMatching(/^skipped +frr=9 +pair-5 .*it has no such version$/),
      expect.stringContaining('0 of 1 run passed, 1 skipped'),
    ]);
  });
});
