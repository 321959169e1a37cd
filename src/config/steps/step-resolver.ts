import type { z } from 'zod';
import type { LabNode, UserFile } from '../../core/model/node.ts';
import type { timeoutsSchema } from '../schema/service.ts';
import type { YamlPath } from '../source.ts';

/** What a scenario step needs from the resolver. It omits the type of the full lab file, which is derived from the steps. */
export interface StepResolver {
  readonly raw: { readonly timeouts?: z.infer<typeof timeoutsSchema> | undefined };
  /** Returns whether any entry of a section was dropped because it is invalid. */
  isIncomplete(section: string): boolean;
  /** Returns whether an entry, such as `nodes.rs1`, was dropped because it is invalid. */
  isInvalidEntry(entry: string): boolean;
  /** Reports an error at a path in the lab file. */
  reportError(
    path: YamlPath,
    message: string,
    target?: 'key' | 'value',
    related?: { message: string; path: YamlPath },
  ): void;
  /** Reads a file that the lab file refers to. Reports an error if it cannot be read. */
  readUserFile(name: string, path: YamlPath): UserFile | undefined;
  /** Resolves the keepalived of one director, as in `LabNode.builds`. Reports an error if the node cannot run it. */
  resolveKeepalivedBuild(node: Pick<LabNode, 'name' | 'driver'>, build: string, path: YamlPath): string | undefined;
  /** Finds a node by name. Reports an error if it does not exist or is of another kind. */
  resolveNodeName(
    nodes: readonly LabNode[],
    name: string,
    kind: LabNode['kind'] | undefined,
    path: YamlPath,
    target?: 'key' | 'value',
  ): LabNode | undefined;
  /** Like `resolveNodeName`, for a real server. A director can be one too. */
  resolveRealServerName(nodes: readonly LabNode[], name: string, path: YamlPath): LabNode | undefined;
}
