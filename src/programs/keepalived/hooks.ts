import { posix } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { LabNode } from '../../core/model/node.ts';
import { type NodeFile, readFileText } from '../../nodes/base/node-config.ts';
import { type Block, findStatements, flattenTree, formatStatement } from '../common/statements.ts';
import { toProgramFiles } from '../common/syntax.ts';
import { KEEPALIVED_FOLDERS } from './conf.ts';
import { KEEPALIVED_SYNTAX } from './syntax.ts';

/** The keywords that run a command, or write to a FIFO, on a change of state (keepalived.conf(5)). */
const HOOK = /^(notify(_\w+)?|quorum_(up|down)|(startup|shutdown)_script|\w+_notify_fifo(_script)?)$/;

/** A director, and all files that it has by their paths. */
interface InstalledNode {
  readonly node: Pick<LabNode, 'name' | 'configId' | 'environment'>;
  readonly files: Readonly<Record<string, NodeFile>>;
}

/** Lists the hooks, each with the heads of the blocks that enclose it. */
function listHooks(block: Block, parents: readonly string[] = []): readonly { text: string; parents: unknown }[] {
  return block.flatMap((statement) => {
    const text = formatStatement(statement);
    const isHook = HOOK.test(statement.tokens[0] ?? '');
    return isHook ? [{ text, parents }] : listHooks(statement.block ?? [], [...parents, text]);
  });
}

/** Returns the hooks, and the files whose names they mention, directly or not. If unsure, it includes too much. */
function collectHooks(tree: Block, { files }: InstalledNode): readonly unknown[] {
  // The generated files in /lab list addresses and programs, and no hook runs them.
  const candidates = Object.keys(files)
    .sort()
    .filter((path) => !path.startsWith('/lab/') || KEEPALIVED_FOLDERS.some((folder) => path.startsWith(folder)))
    .map((path) => ({ name: posix.basename(path), text: readFileText(files[path]), file: files[path] }));
  const reached = new Set<{ readonly text: string }>(listHooks(tree));
  // Iterating over a set also visits what is added meanwhile.
  for (const { text } of reached) {
    const words = new Set(text.split(/[^\w.-]+/));
    for (const candidate of candidates) if (words.has(candidate.name)) reached.add(candidate);
  }
  return [...reached];
}

function describeEffects(director: InstalledNode) {
  const tree = KEEPALIVED_SYNTAX.parse(toProgramFiles(director.node, director.files));
  const list = (...keywords: string[]) => findStatements(flattenTree(tree), ...keywords).map(formatStatement);
  return {
    syncDaemons: list('lvs_sync_daemon'),
    startupScripts: list('startup_script'),
    hooks: collectHooks(tree, director),
  };
}

/** Says why a reload may leave a director in another state than a fresh start with the new files, if it may. */
export function explainInexactReload(before: InstalledNode, after: InstalledNode): string | undefined {
  const [old, current] = [describeEffects(before), describeEffects(after)];
  // keepalived 2.3.3 leaves the kernel's sync daemons running if a reload removes them.
  if (!isDeepStrictEqual(old.syncDaemons, current.syncDaemons)) return 'a reload does not change the sync daemon';
  if (old.startupScripts.length + current.startupScripts.length > 0) return 'a reload does not run its startup_script';
  if (!isDeepStrictEqual(old.hooks, current.hooks))
    return 'its notify or quorum scripts have changed, and a reload does not undo their effects';
  return undefined;
}
