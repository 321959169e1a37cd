import { join } from 'node:path';
import { afterAll, beforeAll, expect, vi } from 'vitest';
import { assertCliSuccess, runLab, runLabOk, writeLab } from './cli.ts';
import { setUpLabSuite } from './docker.ts';

/** A node may have to build its image, and to install packages on an emulated CPU. */
const TIMEOUT_MS = 900_000;

/** Starts a lab for the tests of a file, which type into it one after the other. */
export function setUpTutorial(lab: string, segments: object, nodes: object, driver?: string) {
  vi.setConfig({ testTimeout: TIMEOUT_MS, hookTimeout: TIMEOUT_MS });
  const folder = setUpLabSuite(lab, (name) => name === lab);
  const up = (changes: object = {}) =>
    runLab([
      'up',
      writeLab(folder, { lab, driver, segments, nodes, ...changes } as never),
      '--driver',
      driver ?? 'ipvs',
    ]);
  beforeAll(async () => void assertCliSuccess(['up'], await up()));
  afterAll(async () => void (await runLabOk(['down', lab, '--force'])));
  return {
    up,
    /** Returns the output of commands that must succeed. */
    type: async (node: string, commands: string) =>
      (await runLabOk(['exec', lab, node, '--', 'bash', '-ec', commands])).stdout,
    async saveAndRestart() {
      const { stdout, stderr } = await runLabOk(['save', lab, '--dir', join(folder, 'saved')]);
      expect(stdout + stderr).toMatch(/client.*: not blank.*--driver: not saved/s);
      await runLabOk(['down', lab]);
      await runLabOk(['up', join(folder, 'saved')]);
    },
    async expectVerdict(code: number, ...patterns: readonly RegExp[]) {
      const result = await runLab(['test', lab, '--verbose', '--bail']);
      for (const pattern of patterns) expect(result.stdout).toMatch(pattern);
      expect(result.code, result.stdout + result.stderr).toBe(code);
    },
  };
}
