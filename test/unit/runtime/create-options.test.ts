import { expect, it } from 'vitest';
import { buildCreateOptions } from '../../../src/runtime/engine/docker.ts';

const engine = { podman: false, remapsUsers: false, apparmor: false, runtime: undefined };
const needs = { capabilities: [], devices: [], tmpfs: {}, writableNetSysctls: false, memoryMb: 10 };
const spec = { name: 'a', image: 'i', hostname: 'a', command: ['true'], labels: {}, needs };

it("uses the selected container runtime, or the engine's default", () => {
  const hostConfigFor = (name: string | undefined) =>
    buildCreateOptions(spec as never, { ...engine, runtime: name }).HostConfig;
  expect(hostConfigFor('crun')).toMatchObject({ Runtime: 'crun' });
  expect(hostConfigFor(undefined)).not.toHaveProperty('Runtime');
});

it('disables AppArmor only for nodes that must write sysctls', () => {
  const securityOptions = (writableNetSysctls: boolean, engineOverrides: object) =>
    buildCreateOptions({ ...spec, needs: { ...needs, writableNetSysctls } } as never, { ...engine, ...engineOverrides })
      .HostConfig.SecurityOpt;
  expect(securityOptions(true, {})).toEqual(['no-new-privileges']);
  expect(securityOptions(true, { apparmor: true })).toEqual(['no-new-privileges', 'apparmor=unconfined']);
  expect(securityOptions(true, { apparmor: true, podman: true })).toContain('apparmor=unconfined');
  expect(securityOptions(false, { apparmor: true })).toEqual(['no-new-privileges']);
});
