import { describe, expect, it } from 'vitest';
import type { LabNode } from '../../../src/core/model/node.ts';
import { createStartFailure, parseStartProblem } from '../../../src/deploy/start-failure.ts';

function getFailure(reason: string, input: object = {}, hasCustomKernel = false) {
  const node = { name: 'a', sysctls: {}, devices: [], routes: [], ...input } as unknown as LabNode;
  return createStartFailure([parseStartProblem(node, reason, hasCustomKernel)], '');
}
const exitInit = (code: number) => `its init script exited with code ${code}`;

describe('a node that does not start', () => {
  it.each([
    [exitInit(10), {}],
    [exitInit(11), { sysctls: { 'net.core.somaxconn': 'x' } }],
    [exitInit(12), { devices: [{}] }],
    [exitInit(13), { routes: [{}] }],
    [exitInit(14), {}],
    [exitInit(15), {}],
    ['nginx exited with code 1', {}],
    ['its container exited', { setup: {} }],
  ])('is a failure of the lab if %s, with %j', (reason, input) => {
    expect(getFailure(reason, input)).toMatchObject({ exitCode: 1, hint: expect.stringContaining('fix the node') });
  });

  it.each([
    [exitInit(1), { setup: {} }],
    [exitInit(137), {}],
    [exitInit(11), { routes: [{}] }],
    [exitInit(12), {}],
    [exitInit(13), {}],
    ['the preparation of its guest kernel failed', { setup: {} }],
    ['it did not connect to the fabric', { setup: {} }],
    ['its container exited', {}],
  ])("is a failure of lvslab's own if %s, with %j", (reason, input) => {
    expect(getFailure(reason, input)).toMatchObject({ exitCode: 3, hint: expect.stringContaining("lvslab's own") });
  });

  it("is a failure of the lab if the user's kernel exits", () => {
    expect(getFailure('its container exited', {}, true).exitCode).toBe(1);
  });
});
