// The files with which the scenario reloads a program.

import type { LabNode } from '../../core/model/node.ts';
import { findServerNode } from '../../core/model/proxy-servers.ts';
import type { Confounder } from '../../core/model/user-files.ts';
import type { LocalFile } from '../../programs/common/config-folder.ts';
import type { InputAccess } from '../../programs/common/files.ts';
import { ImportNotes } from '../../programs/common/notes.ts';
import { findProgramByProcess } from '../../programs/index.ts';
import type { DeclaredLab } from '../declarations.ts';
import { readProxy } from '../import/cluster.ts';
import type { ReloadFiles } from '../resolve/resolver.ts';
import type { DeriveContext } from './context.ts';

/** Lists the `with` of each step that reloads a program of a node. */
export function listReloadFiles({ scenario = [] }: DeclaredLab, node: string, program: string): readonly string[] {
  return scenario.flatMap(({ fault }) =>
    typeof fault === 'object' && [fault.inject].flat().includes(`reload:${node}/${program}`) ? (fault.with ?? []) : [],
  );
}

/** Reads the files of such a reload. The program itself reports what is wrong with them. */
export function readReloadFiles(
  name: string,
  paths: readonly string[],
  node: LabNode,
  access: InputAccess,
): ReloadFiles | undefined {
  const program = findProgramByProcess(name);
  const [main = ''] = paths;
  if (program?.role === 'director') return { includes: program.findIncludes?.(main, node, access) ?? new Map() };
  if (program?.role !== 'proxy') return undefined;
  const proxy = readProxy(program, paths, { ...access, environment: node.environment ?? [] }, new ImportNotes());
  const includes = new Map<string, LocalFile>();
  for (const [target, file] of proxy?.files ?? [])
    if (typeof file !== 'string' && !paths.includes(file.path)) includes.set(target, file);
  return proxy && { includes, backends: proxy.backends };
}

/** Finds the servers of those files that the lab lacks, because they are on none of its segments. */
export function findReloadConfounders(context: DeriveContext): readonly Confounder[] {
  return context.reloads.flatMap(({ node, file, proxy }) =>
    proxy.backends
      .flatMap(({ servers }) => servers.filter((server) => !findServerNode(context, server, node)))
      .map(({ host }) => ({ text: `the lab, which has no node for ${host} of ${file}; add one` })),
  );
}
