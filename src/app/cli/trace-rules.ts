import { join, resolve } from 'node:path';
import { getValueAt, listKeys } from '../../config/load.ts';
import { locateConfig } from '../../config/read.ts';
import { parseLabSource } from '../../config/source.ts';
import { isFile } from '../../core/util/safe-read.ts';
import { getImageTag, NODE_IMAGE } from '../../nodes/images/images.ts';
import { resolveConfigFolder, tryReadConfigText } from '../../programs/common/files.ts';
import { detectProgram } from '../../programs/index.ts';
import { UNPRIVILEGED } from '../../runtime/engine/engine.ts';
import { ensureImages } from '../../runtime/images/ensure-images.ts';
import { withSession } from './session.ts';

const REQUIREMENTS = { ...UNPRIVILEGED, memoryMb: 128 };

/** Returns the text of an argument, or for a lab those of its directors' `ipvsadm` files. */
function readTexts(argument: string, allowOutside: boolean): readonly string[] {
  const read = (path: string) => tryReadConfigText(path, { allowOutside }) ?? '';
  const file = isFile(argument) ? argument : join(argument, 'lab.yaml');
  if (!/\.ya?ml$/.test(file)) return [read(file)];
  const source = parseLabSource(file, Buffer.from(read(file)));
  const lab = source.ok ? source.value.value : {};
  return listKeys(lab, ['nodes'])
    .map((node) => getValueAt(lab, ['nodes', node, 'ipvsadm']))
    .flatMap((name) => {
      if (typeof name !== 'string') return [];
      const folder = resolveConfigFolder(file);
      const path = locateConfig(resolve(folder, name), file, allowOutside ? undefined : folder);
      return path.ok ? read(path.value) : [];
    });
}

/**
 * Runs each script of ipvsadm commands that only a shell can expand, so that reading it gives its rules.
 * @throws Failure if there is such a script, and no container engine.
 */
export async function traceRuleScripts(args: readonly string[], allowOutside = false): Promise<void> {
  for (const script of (args[0] ? args : ['.']).flatMap((argument) => readTexts(argument, allowOutside))) {
    const program = detectProgram(script);
    const trace = program?.role === 'director' ? program.trace : undefined;
    if (!trace?.isNeeded(script)) continue;
    await withSession({}, async ({ engine, note }) => {
      await ensureImages(engine, [NODE_IMAGE], note);
      const [image, labels] = [getImageTag(NODE_IMAGE), { 'lvslab.probe': 'rules' }];
      const { code, stdout } = await engine.runOnce(image, trace.buildCommand(script), REQUIREMENTS, labels);
      if (code === 0) trace.save(script, stdout);
    });
  }
}
