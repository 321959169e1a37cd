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
import { readLab } from '../../../src/config/read.ts';
import { formatDiagnostic } from '../../../src/core/errors/diagnostic.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { getNodeImage } from '../../../src/deploy/kernels/choose-kernels.ts';
import { LIBRARY_CHECK_FILES, NODE_IMAGE } from '../../../src/nodes/images/images.ts';
import { redactLab } from '../../../src/verify/results/saved-lab.ts';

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
function readWith(lines: string, options = {}) {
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

function labWith(lines: string, options = {}): Lab {
  const result = readWith(lines, options);
  if (!result.ok) throw new Error(result.error.map(formatDiagnostic).join('\n'));
  return result.value;
}

function errorsWith(lines: string): string {
  const result = readWith(lines);
  return result.ok ? '' : result.error.map(formatDiagnostic).join('\n');
}

const directorImage = (lab: Lab) =>
  lab.nodes.filter((n) => n.kind === 'director').map((n) => getNodeImage(lab, n, 'qemu'))[0];

describe('custom kernels and builds in a lab file', () => {
  it('runs the nodes under QEMU with the given kernel version', () => {
    const lab = labWith('kernel: { qemu: 6.1 }');
    expect(lab.nodes.map((n) => n.kernel)).toEqual(['qemu', 'qemu', 'qemu']);
    expect(directorImage(lab)).toEqual({ name: 'qemu', parent: NODE_IMAGE, arguments: { KERNEL: '6.1' } });
    expect(directorImage(labWith('kernel: { qemu: "5.10" }'))?.arguments).toEqual({ KERNEL: '5.10' });
    expect(directorImage(labWith('kernel: qemu'))).toEqual({ name: 'qemu', parent: NODE_IMAGE });
  });

  it('applies a custom kernel folder and program to this lab only', () => {
    const lab = labWith('kernel: { qemu: ./kernel }\nbuilds: { keepalived: ./keepalived }');
    expect(directorImage(lab)).toEqual({
      name: 'keepalived',
      parent: {
        name: 'qemu',
        parent: NODE_IMAGE,
        arguments: { KERNEL: 'custom' },
        customFiles: join(folder, 'kernel'),
      },
      customFiles: { keepalived: join(folder, 'keepalived') },
      projectFiles: LIBRARY_CHECK_FILES,
    });
    expect(directorImage(labWith('kernel: qemu'))).toEqual({ name: 'qemu', parent: NODE_IMAGE });
    expect(redactLab(lab)).not.toHaveProperty('builds');
  });

  it('lets the command line override them, even with the image default', () => {
    process.env['LAB_QEMU'] = '6.12';
    process.env['LAB_KEEPALIVED'] = '';
    expect(directorImage(labWith('kernel: { qemu: 6.1 }\nbuilds: { keepalived: ./keepalived }'))).toEqual({
      name: 'qemu',
      parent: NODE_IMAGE,
      arguments: { KERNEL: '6.12' },
    });
  });

  it('requires paths and symlink targets to be inside the lab folder', () => {
    expect(errorsWith('builds: { keepalived: ../secret }')).toMatch(
      /:2:23 "..\/secret" is outside the lab's folder, at /,
    );
    expect(errorsWith('kernel: { qemu: ./leaky }')).toMatch(
      /contains a symlink that points outside the lab's folder \(.*bzImage\); /,
    );
    expect(errorsWith('builds: { frr: ./none }')).toContain('"./none" does not exist');
    const lab = labWith('builds: { keepalived: ../secret }', { allowOutside: true });
    expect(lab.builds).toEqual({ keepalived: join(outside, 'secret') });
  });

  it('rejects an invalid or oversized build and reports its location', () => {
    expect(errorsWith('kernel: { qemu: "5.9" }')).toContain(':2:17 no known Debian release ships kernel 5.9');
    expect(errorsWith('builds: { keepalived: /dev/null }')).toContain('is outside the lab');
    expect(labWith('builds: { keepalived: ./kernel }').builds).toEqual({ keepalived: join(folder, 'kernel') });
    expect(errorsWith('builds: { frr: ./keepalived }')).toContain(':2:16 "./keepalived" is a file, not a folder');
    expect(errorsWith('kernel: { qemu: ./keepalived }')).toContain(':2:17 "./keepalived" is a file, not a folder');
    writeFileSync(join(folder, 'kernel/large.ko'), '');
    truncateSync(join(folder, 'kernel/large.ko'), 5 * 1024 ** 3);
    expect(errorsWith('kernel: { qemu: ./kernel }')).toContain(
      '"./kernel" exceeds the size limit for a build (4096 MB)',
    );
    rmSync(join(folder, 'kernel/large.ko'));
  });

  it('accepts keepalived and FRR versions packaged by Debian', () => {
    const lab = labWith('builds: { keepalived: 2.2.7, frr: "10.3" }');
    expect(lab.builds).toEqual({ keepalived: '2.2.7', frr: '10.3' });
    expect(directorImage(lab)?.source?.arguments).toMatchObject({ PACKAGES: 'keepalived', VERSION: '2.2.7' });
  });

  it('rejects an unquoted version that YAML truncates as a number', () => {
    expect(errorsWith('builds: { frr: 10.10 }')).toContain('a quoted version');
    expect(errorsWith('kernel: { qemu: 5.10 }')).toContain('"5.10" (quoted)');
  });
});
