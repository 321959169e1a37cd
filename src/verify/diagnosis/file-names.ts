// Suspects call the file of keepalived by its usual name, so that those of different directors can be compared.

import type { Lab } from '../../core/model/lab.ts';
import { getNode } from '../../core/model/lookup.ts';
import { listStepFaults } from '../../core/model/step.ts';
import { getFileName, listNodeTexts } from './line-changes.ts';

const USUAL_NAME = 'keepalived.conf';

/** A generated file has the usual name. After a reload, the node may have another file than its own. */
function getOwnName(lab: Lab, node: string): string {
  const isReloaded = lab.scenario.flatMap(listStepFaults).some((fault) => fault.node === node && fault.configFile);
  const file = listNodeTexts(lab, getNode(lab, node)).find(({ path }) => getFileName(path) === USUAL_NAME);
  return file && !isReloaded ? getFileName(file.name) : USUAL_NAME;
}

/** Returns a text that begins with the name which the user has given the file of these nodes. */
export function withOwnFileName(lab: Lab, nodes: readonly string[], text: string): string {
  if (!text.startsWith(`${USUAL_NAME} `)) return text;
  const names = new Set(nodes.map((node) => getOwnName(lab, node)));
  const [name = USUAL_NAME] = names;
  const subject = names.size > 1 ? "keepalived's configuration" : name;
  return subject + text.slice(USUAL_NAME.length);
}
