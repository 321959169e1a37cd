import { ImportNotes } from '../common/notes.ts';
import { findLastStatement, findStatements, flattenTree, listChildren } from '../common/statements.ts';
import { drivers } from '../drivers/index.ts';
import { type DirectorConfig, listVips } from './config-model.ts';
import { reportUnsupportedKeywords } from './keywords.ts';
import { parseConfigTree } from './parser.ts';
import type { PreprocessedConfig } from './preprocessor.ts';
import { readDpvsNetwork } from './read-dpvs.ts';
import type { FirewallMark } from './read-endpoints.ts';
import { readHostSettings } from './read-host.ts';
import { findReferencedMarks, readVirtualServers } from './read-service.ts';
import { getTrackerKey, readTrackerDefinitions, readVrrpGlobals, readVrrpInstance } from './read-vrrp.ts';
import { withEffectiveValues } from './values.ts';

/** The machine's name in `@host` conditionals, and its firewall marks. */
export interface HostContext {
  readonly host: string | undefined;
  readonly marks: readonly FirewallMark[];
}

/** Reads a director's configuration. */
export function readDirectorConfig(conf: PreprocessedConfig, context: HostContext, notes: ImportNotes): DirectorConfig {
  const written = parseConfigTree(conf.lines, notes);
  const tree = withEffectiveValues(written, notes);
  reportUnsupportedKeywords('the_configuration', tree, notes);
  const globals = listChildren(tree, 'global_defs');
  reportUnsupportedKeywords('global_defs', globals, notes);
  const vrrp = readVrrpGlobals(globals, tree, notes);
  const instances = findStatements(tree, 'vrrp_instance').flatMap((s) => readVrrpInstance(s, vrrp, notes) ?? []);
  const services = readVirtualServers({ tree, marks: context.marks, notes });
  const statements = [...new Set(flattenTree(tree).map(({ tokens }) => tokens.join(' ')))];
  const driver = Object.values(drivers).find(({ keepalivedFork }) =>
    statements.some((text) => keepalivedFork && isForkStatement(text, keepalivedFork.statements)),
  )?.name;
  const daemon = findLastStatement(globals, 'lvs_sync_daemon');
  const text = 'lvs_sync_daemon was not imported: it belongs to no vrrp_instance';
  if (daemon && instances.length > 0 && !instances.some((i) => i.syncDaemon)) notes.warn(daemon.location, text);
  return {
    file: conf.files[0]?.localPath ?? '',
    host: context.host,
    tree: written,
    instances,
    services,
    marks: findReferencedMarks(tree).filter((mark) => !services.some((s) => s.mark === mark)),
    trackers: new Map(readTrackerDefinitions(tree, notes).map((tracker) => [getTrackerKey(tracker), tracker])),
    ...readHostSettings(tree, listVips({ instances }), notes),
    ...readDpvsNetwork(driver ? tree : [], notes),
    driver,
  };
}

/** Returns whether a statement starts with one of a fork's own, or runs DPVS's dpip. */
function isForkStatement(text: string, starts: readonly string[]): boolean {
  return starts.some((start) => `${text} `.startsWith(`${start} `)) || /[\s/]dpip\s/.test(text);
}

/** Returns the configuration of a director that has no keepalived.conf. */
export function createEmptyConfig(file: string): DirectorConfig {
  const conf = { lines: [], files: [], missingIncludes: [], hosts: [], environmentUses: new Map() };
  return { ...readDirectorConfig(conf, { host: undefined, marks: [] }, new ImportNotes()), file };
}
