import {
  chmodSync,
  mkdirSync,
  mkdtempSync,
  realpathSync,
  rmSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, describe, expect, it } from 'vitest';
import { LACKS, NODE } from '../../src/engine/images.ts';
import { formatDiagnostic } from '../../src/lab/diagnostic.ts';
import { readLab } from '../../src/lab/read.ts';
import type { Lab } from '../../src/model/lab.ts';
import { imageOfNode } from '../../src/plan/choose-kernels.ts';
import { keptLab } from '../../src/report/kept-lab.ts';

const outside = realpathSync(mkdtempSync(join(tmpdir(), 'lvslab-builds-')));
const folder = join(outside, 'lab');
mkdirSync(join(folder, 'kernel/lib/modules/7.0-mine'), { recursive: true });
writeFileSync(join(folder, 'kernel/bzImage'), 'kernel');
symlinkSync('/nowhere', join(folder, 'kernel/lib/modules/7.0-mine/build'));
writeFileSync(join(folder, 'keepalived'), '\x7fELF, a program');
chmodSync(join(folder, 'keepalived'), 0o755);
writeFileSync(join(outside, 'secret'), 'secret');
mkdirSync(join(folder, 'leaky'));
symlinkSync(join(outside, 'secret'), join(folder, 'leaky/bzImage'));
afterAll(() => rmSync(outside, { recursive: true, force: true }));
afterEach(() => {
  delete process.env['LAB_QEMU'];
  delete process.env['LAB_KEEPALIVED'];
});

/** Reads a lab file that contains the given extra lines. */
function read(lines: string, options = {}) {
  const file = join(folder, 'lab.yaml');
  writeFileSync(
    file,
    `lab: mine
${lines}
segments: { lan: 10.0.0.0/24 }
nodes:
  client: { kind: client, lan: 10.0.0.1 }
  lb: { kind: director, lan: 10.0.0.2 }
  rs: { kind: realserver, lan: 10.0.0.3 }
services:
  web: { vip: 10.0.0.10, port: 80, mode: dr, reals: { rs: 1 } }
`,
  );
  return readLab(file, options);
}

function lab(lines: string, options = {}): Lab {
  const result = read(lines, options);
  if (!result.ok) throw new Error(result.error.map(formatDiagnostic).join('\n'));
  return result.value;
}

function mistakes(lines: string): string {
  const result = read(lines);
  return result.ok ? '' : result.error.map(formatDiagnostic).join('\n');
}

const director = (of: Lab) => of.nodes.filter((n) => n.kind === 'director').map((n) => imageOfNode(of, n, 'qemu'))[0];

describe('custom kernels and builds in a lab file', () => {
  it('runs the nodes under QEMU with the given kernel version', () => {
    const one = lab('kernel: { qemu: 6.1 }');
    expect(one.nodes.map((n) => n.kernel)).toEqual(['qemu', 'qemu', 'qemu']);
    expect(director(one)).toEqual({ name: 'qemu', on: NODE, arguments: { KERNEL: '6.1' } });
    expect(director(lab('kernel: { qemu: "5.10" }'))?.arguments).toEqual({ KERNEL: '5.10' });
    expect(director(lab('kernel: qemu'))).toEqual({ name: 'qemu', on: NODE });
  });

  it('applies a custom kernel folder and program to this lab only', () => {
    const one = lab('kernel: { qemu: ./kernel }\nbuilds: { keepalived: ./keepalived }');
    expect(director(one)).toEqual({
      name: 'keepalived',
      on: { name: 'qemu', on: NODE, arguments: { KERNEL: 'brought' }, brings: join(folder, 'kernel') },
      brings: { keepalived: join(folder, 'keepalived') },
      holds: LACKS,
    });
    expect(director(lab('kernel: qemu'))).toEqual({ name: 'qemu', on: NODE });
    expect(keptLab(one)).not.toHaveProperty('builds');
  });

  it('lets the command line override them, even with the image default', () => {
    process.env['LAB_QEMU'] = '6.12';
    process.env['LAB_KEEPALIVED'] = '';
    expect(director(lab('kernel: { qemu: 6.1 }\nbuilds: { keepalived: ./keepalived }'))).toEqual({
      name: 'qemu',
      on: NODE,
      arguments: { KERNEL: '6.12' },
    });
  });

  it('requires paths and symlink targets to be inside the lab folder', () => {
    expect(mistakes('builds: { keepalived: ../secret }')).toMatch(
      /:2:23 "..\/secret" is outside the lab's folder, at /,
    );
    expect(mistakes('kernel: { qemu: ./leaky }')).toMatch(
      /has a link that leads outside the lab's folder, .*bzImage; /,
    );
    expect(mistakes('builds: { frr: ./none }')).toContain('"./none" does not exist');
    const one = lab('builds: { keepalived: ../secret }', { allowOutside: true });
    expect(one.builds).toEqual({ keepalived: join(outside, 'secret') });
  });

  it('rejects an invalid or oversized build and reports its location', () => {
    expect(mistakes('kernel: { qemu: "5.9" }')).toContain(':2:17 no Debian release is known to carry kernel 5.9');
    expect(mistakes('builds: { keepalived: /dev/null }')).toContain('is outside the lab');
    expect(lab('builds: { keepalived: ./kernel }').builds).toEqual({ keepalived: join(folder, 'kernel') });
    expect(mistakes('builds: { frr: ./keepalived }')).toContain(':2:16 "./keepalived" is a file, not a folder');
    expect(mistakes('kernel: { qemu: ./keepalived }')).toContain(':2:17 "./keepalived" is a file, not a folder');
    writeFileSync(join(folder, 'kernel/large.ko'), '');
    truncateSync(join(folder, 'kernel/large.ko'), 5 * 1024 ** 3);
    expect(mistakes('kernel: { qemu: ./kernel }')).toContain('"./kernel" has more than 4096 MB, the limit for a build');
    rmSync(join(folder, 'kernel/large.ko'));
  });

  it('accepts keepalived and FRR versions packaged by Debian', () => {
    const one = lab('builds: { keepalived: 2.2.7, frr: "10.3" }');
    expect(one.builds).toEqual({ keepalived: '2.2.7', frr: '10.3' });
    expect(director(one)?.on).toMatchObject({ name: 'debian', arguments: { PROGRAM: 'keepalived', VERSION: '2.2.7' } });
  });

  it('rejects an unquoted version that YAML truncates as a number', () => {
    expect(mistakes('builds: { frr: 10.10 }')).toContain('in quotation marks a version');
    expect(mistakes('kernel: { qemu: 5.10 }')).toContain('"5.10" (in quotation marks)');
  });
});
