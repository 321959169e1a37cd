import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeEach, describe, expect, it } from 'vitest';
import { getTestExitCode } from '../../../src/app/cli/commands/test.ts';
import { readLab } from '../../../src/config/read.ts';
import { EXIT_CODES } from '../../../src/core/errors/failure.ts';
import type { Event } from '../../../src/core/events.ts';
import type { Lab } from '../../../src/core/model/lab.ts';
import { realClock } from '../../../src/core/util/clock.ts';
import { chooseKernels, getLabImages, UnsupportedLabError } from '../../../src/deploy/kernels/choose-kernels.ts';
import { getImageTag, NODE_IMAGE } from '../../../src/nodes/images/images.ts';
import {
  checkDpvsBuild,
  DPVS_PROGRAMS,
  getConfiguredDpvsBuild,
  inspectDpvsBuild,
} from '../../../src/programs/dpvs/build.ts';
import { dpvs } from '../../../src/programs/dpvs/driver.ts';
import { drivers, listAvailableImages } from '../../../src/programs/drivers/index.ts';
import type { Engine } from '../../../src/runtime/engine/engine.ts';
import { testLab } from '../../../src/verify/scenario/test-lab.ts';
import { declareStepChecks } from '../../../src/verify/steps/plan.ts';

const folder = mkdtempSync(join(tmpdir(), 'lvslab-dpvs-'));
const build = join(folder, 'bin');
const originalEnv = { LAB_DPVS: process.env['LAB_DPVS'], XDG_CACHE_HOME: process.env['XDG_CACHE_HOME'] };
process.env['XDG_CACHE_HOME'] = join(folder, 'cache');
beforeEach(() => {
  process.env['LAB_DPVS'] = build;
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(build, { recursive: true });
  for (const program of DPVS_PROGRAMS) writeFileSync(join(build, program), `the program ${program}`);
});
afterAll(() => {
  for (const [name, value] of Object.entries(originalEnv))
    if (value === undefined) delete process.env[name];
    else process.env[name] = value;
  rmSync(folder, { recursive: true, force: true });
});

function loadDpvsLab(name: string): Lab {
  const lab = readLab(`labs/${name}/lab.yaml`, { driver: 'dpvs' });
  if (!lab.ok) throw new Error('the lab file is invalid');
  return lab.value;
}

describe('DPVS build', () => {
  it('is complete when it has all programs that directors run', () => {
    expect(DPVS_PROGRAMS).toEqual(['dpvs', 'dpip', 'ipvsadm', 'keepalived']);
    expect(checkDpvsBuild()).toBeUndefined();
    expect(dpvs.checkBuild()).toBeUndefined();
  });
  it('is located through LAB_DPVS and defaults to /opt/dpvs/bin', () => {
    expect(getConfiguredDpvsBuild()).toEqual({ kind: 'folder', folder: build });
    process.env['LAB_DPVS'] = '';
    expect(getConfiguredDpvsBuild()).toEqual({ kind: 'folder', folder: '/opt/dpvs/bin' });
    delete process.env['LAB_DPVS'];
    expect(getConfiguredDpvsBuild()).toEqual({ kind: 'folder', folder: '/opt/dpvs/bin' });
    expect(checkDpvsBuild({ kind: 'folder', folder: join(folder, 'none') })).toBe(
      `no DPVS build found: ${folder}/none is not a folder; set LAB_DPVS or --dpvs to the bin folder of your build or to an image that contains it`,
    );
  });
  it.each<[string, () => void]>([
    ['does not exist', () => rmSync(build, { recursive: true })],
    [
      'is a file',
      () => {
        rmSync(build, { recursive: true });
        writeFileSync(build, '');
      },
    ],
  ])('is unavailable if the folder %s', (_what, breakBuild) => {
    breakBuild();
    expect(dpvs.checkBuild()).toBe(
      `no DPVS build found: LAB_DPVS or --dpvs is set to ${build}, which is not a folder; set LAB_DPVS or --dpvs to the bin folder of your build or to an image that contains it`,
    );
  });
  it('maps missing libraries to package names', () => {
    const libraries = ['libIPSec_MB.so.2', 'libnl-3.so.200', 'libpcap.so.0.8'];
    const packages = execFileSync('sh', ['images/dpvs-runtime/lib/library-packages.sh', ...libraries], {
      encoding: 'utf8',
    });
    expect(packages).toBe('libipsec-mb2 libnl-3-200 libpcap0.8\n');
  });
  it('names missing programs and does not accept a folder as a program', () => {
    rmSync(join(build, 'dpip'));
    rmSync(join(build, 'keepalived'));
    mkdirSync(join(build, 'keepalived'));
    expect(dpvs.checkBuild()).toBe(`the DPVS build in ${build} is missing dpip, keepalived`);
  });
});

describe('DPVS director image', () => {
  it('is available only if there is a build', () => {
    expect(listAvailableImages().map((i) => i.name)).toEqual(['node', 'node', 'dpvs']);
    rmSync(join(build, 'dpvs'));
    expect(listAvailableImages().map((i) => i.name)).toEqual(['node', 'node']);
    expect(listAvailableImages([drivers.dpvs])).toEqual([NODE_IMAGE]);
  });
  it('changes its tag only when the build changes', () => {
    const tag = () => getImageTag(dpvs.image());
    const first = tag();
    expect(first).toMatch(/^lvslab\/dpvs:[0-9a-f]{12}$/);
    expect(tag()).toBe(first);
    writeFileSync(join(build, 'dpip'), 'the program dpip, longer');
    const changed = tag();
    expect(changed).not.toBe(first);
    writeFileSync(join(build, 'libdpvs.so'), 'one more');
    expect(tag()).not.toBe(changed);
    expect(getImageTag(NODE_IMAGE)).not.toBe(getImageTag({ ...NODE_IMAGE, customFiles: build }));
  });
});

describe('DPVS build from an image', () => {
  const image = { id: `sha256:${'1'.repeat(64)}`, bytes: 30_000_000, env: { PATH: '/here', LD_LIBRARY_PATH: '/libs' } };
  const engine = (found: object | undefined) => ({ inspectImage: async () => found }) as unknown as Engine;
  beforeEach(() => {
    process.env['LAB_DPVS'] = 'mine/dpvs:1.10.2';
  });

  it('treats a value as an image unless it starts with /, . or ~, or exists on disk', () => {
    expect(getConfiguredDpvsBuild()).toEqual({ kind: 'image', reference: 'mine/dpvs:1.10.2' });
    for (const path of ['./mine', '../mine', '~/mine', 'labs']) {
      process.env['LAB_DPVS'] = path;
      expect(getConfiguredDpvsBuild().kind).toBe('folder');
    }
  });
  it('suggests a fix if the engine does not have the image', async () => {
    await inspectDpvsBuild(engine(undefined));
    expect(dpvs.checkBuild()).toBe(
      'no DPVS build found: LAB_DPVS or --dpvs is set to mine/dpvs:1.10.2, which is neither a local folder nor an image on the engine; load the image (docker load, docker pull) or specify the bin folder of your build',
    );
    expect(listAvailableImages([drivers.dpvs])).toEqual([NODE_IMAGE]);
  });
  it("searches the image's PATH and the usual build folders", async () => {
    await inspectDpvsBuild(engine(image));
    expect(dpvs.checkBuild()).toBeUndefined();
    const { name, arguments: buildArgs } = dpvs.image();
    expect(name).toBe('dpvs-from-image');
    expect(buildArgs).toMatchObject({
      GIVEN: 'mine/dpvs:1.10.2',
      ID: image.id,
      PROGRAMS: '/here:/dpvs/bin:/opt/dpvs/bin',
    });
    expect(buildArgs?.['LIBRARIES']).toMatch(/^\/libs:\/usr\/local\/lib\/x86_64-linux-gnu:/);
    await inspectDpvsBuild(engine({ ...image, env: {} }));
    expect(dpvs.image().arguments?.['PROGRAMS']).toMatch(
      /^\/usr\/local\/sbin:.*:\/sbin:\/bin:\/dpvs\/bin:\/opt\/dpvs\/bin$/,
    );
  });
  it("changes the director image tag when the source image's ID changes", async () => {
    await inspectDpvsBuild(engine(image));
    const first = getImageTag(dpvs.image());
    expect(first).toMatch(/^lvslab\/dpvs-from-image:[0-9a-f]{12}$/);
    await inspectDpvsBuild(engine({ ...image, id: `sha256:${'2'.repeat(64)}` }));
    expect(getImageTag(dpvs.image())).not.toBe(first);
  });
  it('describes an image by name, digest and size, and a folder by its path', async () => {
    await inspectDpvsBuild(engine(image));
    expect(dpvs.describeBuild?.()).toBe('image mine/dpvs:1.10.2 on the engine (sha256:111111111111, 30 MB)');
    process.env['LAB_DPVS'] = build;
    expect(dpvs.describeBuild?.()).toBe(`folder ${build}`);
  });
  it('does not call the engine for a folder', async () => {
    process.env['LAB_DPVS'] = build;
    await inspectDpvsBuild({} as unknown as Engine);
    expect(dpvs.checkBuild()).toBeUndefined();
  });
});

/** Creates an engine that responds to capability probes and records their images, but cannot create containers. */
function createFakeEngine(works: (image: string, command: string) => boolean): { engine: Engine; probes: string[] } {
  const probes: string[] = [];
  const engine = {
    info: async () => ({ id: 'none', kernel: '1.0', version: '1', apiVersion: '1', address: 'nowhere' }),
    hasImage: async () => true,
    list: async () => [],
    clock: realClock,
    runOnce: async (image: string, command: readonly string[]) => {
      probes.push(`${image} ${command.join(' ')}`);
      return works(image, command.join(' '))
        ? { code: 0, stdout: '1.0\nDPVS 1.10.2', stderr: '' }
        : { code: 1, stdout: '1.0\nit does not start', stderr: '' };
    },
  };
  return { engine: engine as unknown as Engine, probes };
}

describe('kernel selection with DPVS', () => {
  it('uses the host kernel for the director and guest kernels for tunnel real servers', async () => {
    // The engine's kernel runs DPVS, and has no modules for anything else.
    const { engine, probes } = createFakeEngine(
      (image, command) => image.includes('/dpvs:') || command.includes('uml'),
    );
    const chosen = await chooseKernels(engine, loadDpvsLab('tun-one-arm'));
    expect(Object.fromEntries(chosen)).toEqual({ client: 'host', lb: 'host', gw: 'host', rs1: 'uml', rs2: 'uml' });
    expect(probes.filter((t) => t.includes('/dpvs:'))).toHaveLength(1);
    expect(probes.filter((t) => t.includes('/dpvs:')).join()).toContain('try-dpvs');
  });
  it('uses the host kernel if no node needs modules, without probing the default driver', async () => {
    const { engine, probes } = createFakeEngine((image) => image.includes('/dpvs:'));
    const chosen = await chooseKernels(engine, loadDpvsLab('dr-one-arm'));
    expect(new Set(chosen.values())).toEqual(new Set(['host']));
    expect(probes.filter((t) => !t.includes('/dpvs:'))).toEqual([]);
  });
  it("fails with DPVS's error if DPVS does not start", async () => {
    const { engine } = createFakeEngine(() => false);
    const chosen = chooseKernels(engine, loadDpvsLab('fnat-two-arm'));
    await expect(chosen).rejects.toThrow(UnsupportedLabError);
    await expect(chosen).rejects.toThrow(/it does not start/);
  });
});

describe('lab without a DPVS build', () => {
  beforeEach(() => rmSync(build, { recursive: true }));

  it('fails to resolve its images', () => {
    expect(() => getLabImages(loadDpvsLab('fnat-two-arm'))).toThrow(UnsupportedLabError);
    expect(() => getLabImages(loadDpvsLab('fnat-two-arm'))).toThrow(
      /driver dpvs is not available: no DPVS build found/,
    );
  });

  it('skips every check with a reason, without probing or creating anything', async () => {
    const lab = loadDpvsLab('fnat-keepalived');
    // The fake engine has no other methods, so any unexpected call throws.
    const { engine, probes } = createFakeEngine(() => true);
    const events: Event[] = [];
    const run = {
      lab,
      argument: lab.lab,
      alreadyRunning: false,
      report: join(folder, 'report'),
      keep: false,
      bail: false,
      bootTimeoutMs: 1000,
    };
    const tested = await testLab(engine, run, (event) => events.push(event), new AbortController().signal);
    const expectedChecks = lab.scenario.flatMap((step) => declareStepChecks(lab, step));
    expect(expectedChecks.length).toBeGreaterThan(0);
    expect(tested.report.counts).toEqual({
      passed: 0,
      failed: 0,
      inconclusive: 0,
      blocked: 0,
      warning: 0,
      measured: 0,
      skipped: expectedChecks.length,
    });
    for (const { actual: seen } of tested.report.results)
      expect(seen).toBe(
        `driver dpvs is not available: no DPVS build found: LAB_DPVS or --dpvs is set to ${build}, which is not a folder; set LAB_DPVS or --dpvs to the bin folder of your build or to an image that contains it`,
      );
    expect(tested.failure).toBeInstanceOf(UnsupportedLabError);
    expect(tested.failure).toMatchObject({ reason: 'no-driver', hint: expect.stringContaining('lab doctor') });
    expect(getTestExitCode([tested])).toBe(EXIT_CODES.environment);
    expect(probes).toEqual([]);
    expect(events.filter((e) => e.type === 'check')).toHaveLength(expectedChecks.length);
  });
});
