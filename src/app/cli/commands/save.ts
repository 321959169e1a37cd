import { join, resolve } from 'node:path';
import { commandError } from '../../../core/errors/failure.ts';
import { isFile, listFolder, pathExists } from '../../../core/util/safe-read.ts';
import { quoteArgument } from '../../../core/util/shell.ts';
import { LabExecutor } from '../../../deploy/lab-executor.ts';
import { requireRunningLab } from '../../../deploy/observe.ts';
import { print } from '../../../report/terminal/print.ts';
import { saveLab } from '../../library/save-lab.ts';
import { commonArguments, defineCommand, flag } from '../define-command.ts';
import { readLabName } from '../select.ts';
import { withSession } from '../session.ts';

/** `lab save`: writes a lab folder that reproduces what was typed into blank nodes. It never overwrites a file. */
export const saveCommand = defineCommand({
  arguments: { lab: commonArguments.runningLab },
  flags: {
    dir: flag('--dir <dir>', 'New folder for the lab (default: NAME-saved, with a number if that exists)', 'folder'),
  },
  notes: ['The folder may have keys and password hashes, so only you can read it.'],
  examples: ['lab save mine', 'lab save mine --dir labs/dr-tutorial'],
  async run({ lab: name = readLabName() }, { dir = findUnusedFolder(`${name}-saved`) }) {
    if (isFile(dir) || listFolder(dir, undefined)[0]) throw commandError(`${dir} is not empty`, 'choose another --dir');
    await withSession({}, async ({ engine, signal, note }) => {
      await saveLab(new LabExecutor(engine, await requireRunningLab(engine, name), signal), resolve(dir), note);
    });
    const file = join(dir, 'lab.yaml');
    print(`wrote ${file}\n  lab down ${name}; lab up ${quoteArgument(file)}   start it again`);
  },
});

function findUnusedFolder(prefix: string, number = 1): string {
  const folder = number > 1 ? `${prefix}-${number}` : prefix;
  return pathExists(folder) ? findUnusedFolder(prefix, number + 1) : folder;
}
