import { expect, it } from 'vitest';
import { createOptions } from '../../src/engine/create-options.ts';

const engine = { podman: false, remaps: false, apparmor: false, runtime: undefined };
const needs = { capabilities: [], devices: [], tmpfs: {}, writableNetSysctls: false, memoryMb: 10 };
const spec = { name: 'a', image: 'i', hostname: 'a', command: ['true'], labels: {}, needs };

it("uses the selected container runtime, or the engine's default", () => {
  const runtime = (name: string | undefined) => createOptions(spec as never, { ...engine, runtime: name }).HostConfig;
  expect(runtime('crun')).toMatchObject({ Runtime: 'crun' });
  expect(runtime(undefined)).not.toHaveProperty('Runtime');
});

it('disables AppArmor only for nodes that must write sysctls', () => {
  const options = (writableNetSysctls: boolean, on: object) =>
    createOptions({ ...spec, needs: { ...needs, writableNetSysctls } } as never, { ...engine, ...on }).HostConfig
      .SecurityOpt;
  expect(options(true, {})).toEqual(['no-new-privileges']);
  expect(options(true, { apparmor: true })).toEqual(['no-new-privileges', 'apparmor=unconfined']);
  expect(options(true, { apparmor: true, podman: true })).toContain('apparmor=unconfined');
  expect(options(false, { apparmor: true })).toEqual(['no-new-privileges']);
});
