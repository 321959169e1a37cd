import { expect, it } from 'vitest';
import { createCommandReloader, type RunningProgram } from '../../../src/programs/common/reloader.ts';

it.each([
  [0, { startedAtUs: 5 }],
  [1, { startedAtUs: 5, refusal: 'it printed "syntax error"' }],
])('takes exit code %i of a reload command for %j', async (code, request) => {
  const tryRun = async () => ({ startedAtUs: 5, code, stdout: 'Reading the file\n', stderr: 'syntax error\n' });
  const reloader = createCommandReloader('bird', ['birdc', 'configure']);
  expect(await reloader.reload({ tryRun } as unknown as RunningProgram)).toEqual(request);
});
