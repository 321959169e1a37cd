import { expect, it } from 'vitest';
import { getRunVerdict, Lab } from '../../../src/app/library/index.ts';
import { runLab, runLabOk, writeLab } from '../../support/cli.ts';
import { setUpLabSuite } from '../../support/docker.ts';

const NAME = 'output-stale';
const folder = setUpLabSuite(NAME, (lab) => lab === NAME);

function writeFiles(commands: readonly string[], motd = 'hello'): string {
  const nodes = { client: { kind: 'client', lan: '10.0.0.1', files: { '/etc/motd': 'motd' } } };
  const scenario = commands.map((command) => ({ run: { on: 'client', command } }));
  return writeLab(folder, { lab: NAME, segments: { lan: '10.0.0.0/24' }, nodes, scenario } as never, { motd });
}

it('tests a running lab against the files on disk, by path, by name and from the library', async () => {
  const path = writeFiles(['true']);
  await using lab = await Lab.up(path);
  await runLabOk(['test', NAME]);

  writeFiles(['false']);
  for (const argument of [path, NAME])
    expect(await runLab(['test', argument, '--verbose'])).toMatchObject({
      code: 1,
      stdout: expect.stringContaining('FAILED run'),
    });
  expect(getRunVerdict(await lab.test())).toBe('failed');

  writeFiles([]);
  expect(await runLab(['test', NAME])).toMatchObject({ code: 2, stderr: expect.stringContaining('nothing to test') });
  await expect(lab.test()).rejects.toMatchObject({ reason: 'nothing-to-test' });

  writeFiles(['true'], 'edited');
  for (const argument of [path, NAME])
    expect(await runLab(['test', argument])).toMatchObject({
      code: 2,
      // A log gets this line after a second of silence, which depends on the machine's load.
      stdout: expect.stringMatching(/^(running the test\n)?$/),
      stderr: expect.stringMatching(/node client has changed \(motd\)\n.*nothing was tested.*lab up/),
    });
  await expect(lab.test()).rejects.toMatchObject({ reason: 'stale-lab' });
});
