import { fail, ok } from '../../core/errors/result.ts';
import type { LabNode } from '../../core/model/node.ts';
import { KEEPALIVED } from '../../core/model/step.ts';
import { memoize } from '../../core/util/memoize.ts';
import { ImportNotes } from '../common/notes.ts';
import { type Block, flattenTree } from '../common/statements.ts';
import { type ProgramFiles, parseNodeFiles, type Syntax } from '../common/syntax.ts';
import { KEEPALIVED_CONF } from './conf.ts';
import type { ConfigFileSource } from './file-source.ts';
import { parseConfigTree } from './parser.ts';
import { preprocessConfigFrom } from './preprocessor.ts';

function parse(files: ProgramFiles): Block {
  const source: ConfigFileSource = {
    find: (pattern) => [...files.find(pattern)].map(([originalPath, { path }]) => ({ originalPath, localPath: path })),
    read: ({ originalPath }) => {
      const file = files.find(originalPath).get(originalPath);
      return file ? ok(file.bytes) : fail('does not exist');
    },
    describeMissing: () => 'it does not exist',
  };
  const [main] = source.find(KEEPALIVED_CONF);
  if (!main) return [];
  const { host, environment } = files;
  const notes = new ImportNotes();
  return parseConfigTree(preprocessConfigFrom(source, main.localPath, { host, environment }, notes).lines, notes);
}

export const KEEPALIVED_SYNTAX: Syntax = { name: KEEPALIVED, path: KEEPALIVED_CONF, parse };

/** Lists the statements of the user's keepalived.conf on a node, at every depth. */
export const listOwnStatements = memoize(
  (node: LabNode): Block => flattenTree(parseNodeFiles(KEEPALIVED_SYNTAX, node)),
);

/** Returns whether the user's keepalived.conf on a node has a keyword, in any block. */
export function usesKeyword(node: LabNode, keyword: string): boolean {
  return listOwnStatements(node).some(({ tokens }) => tokens[0] === keyword);
}
