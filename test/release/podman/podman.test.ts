/** Runs labs on a rootful and a rootless Podman, each with its own storage. */

import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import Docker from 'dockerode';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { realClock } from '../../../src/core/util/clock.ts';
import { getImageTag, NODE_IMAGE } from '../../../src/nodes/images/images.ts';
import { createDockerEngine } from '../../../src/runtime/engine/docker.ts';
import { ensureImages } from '../../../src/runtime/images/ensure-images.ts';
import { saveImages } from '../../../src/runtime/images/image-file.ts';
import type { Report } from '../../../src/verify/results/history.ts';
import { listProblems, runLab, runLabOk } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const folder = setUpLabSuite('podman', () => false);
const archive = join(folder, 'node.tar');
const canRun =
  process.getuid?.() === 0 && spawnSync('sh', ['-c', 'command -v podman && command -v newuidmap']).status === 0;

/** Starts Podman as a user, with its data in a new folder. Returns a function that stops it and removes the folder. */
function startPodman(dataFolder: string, user: string) {
  mkdirSync(dataFolder, { mode: 0o755 });
  const service = spawn('sh', ['test/release/podman/podman-service.sh', dataFolder, user], {
    stdio: ['pipe', 'inherit', 'inherit'],
  });
  const exit = once(service, 'exit');
  return async () => {
    service.stdin.end();
    await exit;
    rmSync(dataFolder, { recursive: true });
  };
}

describe.runIf(canRun)('Podman', () => {
  beforeAll(async () => {
    const engine = createDockerEngine();
    await ensureImages(engine, [NODE_IMAGE], () => undefined);
    await saveImages(engine, [getImageTag(NODE_IMAGE)], archive);
    engine.close();
  });
  afterAll(() => rmSync(archive, { force: true }));

  describe.each([
    { mode: 'rootful', user: 'root', clocks: ['real'] },
    { mode: 'rootless', user: 'lvslab-test', clocks: ['real', 'virtual'] },
  ])('$mode', ({ mode, user, clocks }) => {
    const socketPath = join(folder, mode, 'home', 'podman.sock');
    const podman = new Docker({ socketPath });
    // Both engines have the same ID, and would share the results of kernel probes.
    const cache = join(folder, `${mode}-cache`);
    // These engines have only the node image. With a DPVS build, lab doctor would build another.
    const env = { DOCKER_HOST: `unix://${socketPath}`, XDG_CACHE_HOME: cache, LAB_DPVS: join(folder, 'no-dpvs') };
    let stopPodman: (() => Promise<void>) | undefined;

    beforeAll(async () => {
      stopPodman = startPodman(join(folder, mode), user);
      const wait = { timeoutMs: 30_000, intervalMs: 50 };
      if (!(await realClock.pollUntil(() => existsSync(socketPath) || undefined, wait)))
        throw new Error(`Podman did not start: ${readFileSync(join(folder, mode, 'podman.log'), 'utf8')}`);
      expect(statSync(socketPath).uid !== 0).toBe(mode === 'rootless');
      await runLabOk(['images', 'load', archive], { env });
    });
    afterAll(() => stopPodman?.());

    it('starts the test node of lab doctor', async () => {
      const { stdout } = await runLabOk(['doctor', '--json'], { env });
      expect(JSON.parse(stdout)).toMatchObject({ engine: { name: 'podman' }, nodeStarts: true });
      expect(await podman.listContainers({ all: true })).toEqual([]);
    });

    it.each(clocks)('passes a lab in %s time', async (clock) => {
      const flags = ['--clock', clock, '--kernel', 'uml', '--json', '--report', join(folder, `${mode}-${clock}`)];
      const report = JSON.parse((await runLabOk(['test', 'dr-one-arm', ...flags], { env })).stdout) as Report;
      expect(listProblems(report)).toEqual([]);
      expect(report.virtualTime !== undefined).toBe(clock === 'virtual');
      if (clock === 'real') expect(report.nodes.map(({ kernel }) => kernel)).toEqual(['host', 'uml', 'host', 'host']);
      expect(await podman.listContainers({ all: true })).toEqual([]);
    });

    // This test comes last, because it replaces the image.
    it("fails lab doctor if lvslab's init script reads a masked path", async () => {
      const image = getImageTag(NODE_IMAGE);
      const container = await podman.createContainer({
        Image: image,
        Cmd: ['sed', '-i', '/^set -eu/a cat /proc/sys/kernel/hostname', '/usr/local/lib/lab/init.sh'],
        HostConfig: { NetworkMode: 'none' },
      });
      await container.start();
      await container.wait();
      const [repo, tag] = image.split(':');
      await container.commit({ repo, tag, pause: false });
      await container.remove();
      const { code, stdout, stderr } = await runLab(['doctor'], { env });
      expect([code, stdout]).toEqual([3, expect.stringMatching(/^test node +failed to start$/m)]);
      expect(stderr).toMatch(/node\| .*\/proc\/sys\/kernel\/hostname[\s\S]*lvslab's own setup/);
      expect(await podman.listContainers({ all: true })).toEqual([]);
    });
  });
});
