import type { Settings } from '../core/model/change.ts';
import type { DriverName } from '../core/model/keywords.ts';
import type { Lab } from '../core/model/lab.ts';
import type { LabNode, UserFile } from '../core/model/node.ts';
import type { FileLine, ServerState } from '../core/model/proxy.ts';
import type { Address } from '../core/net/cidr.ts';
import type { NodeConfig } from '../nodes/base/node-config.ts';
import type { Image } from '../nodes/images/images.ts';
import type { ConfigFolder, LocalFile } from './common/config-folder.ts';
import type { InputAccess } from './common/files.ts';
import type { GeneratedFiles } from './common/generated-files.ts';
import type { ConfigLog, LogEvent, TableChange } from './common/log.ts';
import type { ConfigLocation, ImportNotes } from './common/notes.ts';
import type { DeclaredServer, ProxyConfig, RejectedFiles } from './common/proxy-config.ts';
import type { Reloader } from './common/reloader.ts';
import type { FileChange, RoutingHints } from './common/routing-hints.ts';
import type { FilterError, RoutingQuery } from './common/routing-state.ts';
import type { Block } from './common/statements.ts';
import type { ProgramFiles, SourceFile, Syntax } from './common/syntax.ts';
import type { DirectorConfig } from './keepalived/config-model.ts';
import type { FirewallMark } from './keepalived/read-endpoints.ts';
/** The programs that a lab can replace: the keys of `builds`, and the names of their flags and matrix axes. */
export type BuildName = 'keepalived' | 'haproxy' | 'nginx' | 'frr';

/** The versions and builds of a program that a lab can choose. See builds.ts. */
export interface ProgramBuilds {
  /** Also the name of its Debian package. */
  readonly name: BuildName;
  /** Its name in prose. */
  readonly title: string;
  /** The nodes that `runsOn` selects, in words. */
  readonly nodes: string;
  /** The known versions, oldest first, each with its Debian release. Other releases are searched for other versions. */
  readonly versions: Readonly<Record<string, string>>;
  /** The default among them, which the node image or its `packages` have. */
  readonly bundled: string;
  /** The executables and modules that another version replaces, as absolute paths or shell patterns. */
  readonly files: readonly string[];
  /** Returns whether the lab's choice applies to a node. */
  runsOn(lab: Lab, node: LabNode): boolean;
  /** Says why a node with this driver cannot choose a build, if it cannot. */
  explainFixed?(driver: DriverName | undefined): string | undefined;
  /** Returns the packages of a node that must have the same version as the program. */
  listModulePackages?(node: LabNode): readonly string[];
  /** Present if a lab can also run the user's own build. Paths are absolute. */
  readonly custom?: {
    readonly kind: 'folder' | 'file or folder';
    /** What the path must be, as a noun phrase. */
    readonly description: string;
    /** Says why a path cannot be used, such as `is not a folder`. */
    findProblem(path: string): string | undefined;
    addToImage(parent: Image, path: string): Image;
  };
}

export interface QuicTokenSettings {
  /** The statement that turns tokens on. */
  readonly location: ConfigLocation;
  /** The path of their key on the machine. Without one, each process makes its own. */
  readonly keyPath: string | undefined;
}

/** A program has no syntax if its files are read line by line, as lists of commands or rules are. */
interface ProgramBase extends Partial<Syntax> {
  /** Its name in messages, and the key under which a node in a lab file names its files. */
  readonly name: string;
  /** How its makers write its name, if that differs. */
  readonly title?: string;
  /** The usual name of its main file, such as `haproxy.cfg`. */
  readonly fileName: string;
  /** Returns whether a text is one of its files. The first program in the registry that does so reads it. */
  recognizes(text: string): boolean;
  readonly builds?: ProgramBuilds;
  /** Present if it reports what it has loaded, such as its backends or its rules. `command` is a shell command. */
  readonly settings?: {
    readonly command: string;
    /** Takes its place on a blank node, where the lab adds nothing to the program's files. */
    readonly blankNodeCommand?: string;
    parse(output: string): Settings;
  };
  /** Present if its log says more than why it does not start. `line` is one of a node's log, from any program. */
  parseLogLine?(line: string): LogEvent | undefined;
  /** Present if it logs the changes that it makes to its table. */
  parseTableChange?(line: string): TableChange | undefined;
  /** Present if it may report the crash of a worker only in a file. The command prints those lines, whoever has started it. */
  readonly crashLogCommand?: readonly string[];
  /** Present if it skips what it does not understand in its files, and only warns about that in its log. */
  readonly configLog?: ConfigLog;
  /** Present if lvslab can generate its files from a lab file. */
  readonly generatedFiles?: GeneratedFiles;
  /** Present if it can read new files without a restart. */
  readonly reloader?: Reloader;
}

/** A program that runs VRRP or fills a director's table. */
export interface DirectorProgram extends ProgramBase {
  readonly role: 'director';
  /** Finds the files that the one at `path` includes on a node, by their path there. */
  findIncludes?(path: string, node: LabNode, access: InputAccess): ReadonlyMap<string, LocalFile>;
  /** Present if some of its files are scripts that must run in a container before they can be read. */
  readonly trace?: {
    isNeeded(text: string, args: readonly string[]): boolean;
    buildCommand(text: string, args: readonly string[]): readonly string[];
    /** Caches the output of that command for the reader. */
    save(text: string, args: readonly string[], output: string): void;
  };
}

/** What the file of a table manager can refer to. */
export interface TableContext {
  readonly marks: readonly FirewallMark[];
  readonly notes: ImportNotes;
  /** Whether the lab's own servers must pass its health checks. */
  readonly hasStandIns: boolean;
  readonly resolveHost?: ((name: string) => Address | undefined) | undefined;
}

/** A daemon other than keepalived that checks the real servers and fills the kernel's table. A node's key of its name has its file. */
export interface TableManager extends DirectorProgram {
  readonly path: string;
  /** Where else a machine may have its file. */
  readonly otherPaths: readonly string[];
  /** Lists its own Debian packages, and those of the modules that the health checks in a file load. */
  listPackages(tree: Block): readonly string[];
  readTable(file: SourceFile, context: TableContext): DirectorConfig;
  /** Returns the files of a node that runs it, the commands that validate them, and a program for each. */
  configure(file: UserFile, furtherPaths?: readonly string[]): Partial<NodeConfig>;
}

/** A program that forwards a director's packets in place of the kernel. Its file has settings, and no services. */
export interface DataPlaneProgram extends ProgramBase {
  readonly role: 'data plane';
}

/** A program that accepts connections and opens its own to the backends. */
export interface ProxyProgram extends Omit<ProgramBase, keyof Syntax>, Syntax {
  readonly role: 'proxy';
  /** Set if a client loses its connection when the proxy reuses one that a restarted server has forgotten. */
  readonly keepsStaleConnections?: true;
  readonly builds: ProgramBuilds;
  /** Returns whether a file is the first of a process, rather than a further one. */
  isMainFile(text: string): boolean;
  /** @param environment `NAME=VALUE` pairs. */
  read(files: readonly LocalFile[], folder: ConfigFolder, environment: readonly string[]): ProxyConfig;
  /** Present if its servers can be added and changed at run time. */
  listDeclaredServers?(files: readonly SourceFile[], environment: readonly string[]): readonly DeclaredServer[];
  /** Lists the sites that give their HTTP/3 clients tokens which only the same key can read. */
  readonly readQuicTokenSettings?: (tree: Block) => readonly QuicTokenSettings[];
  /** Set if a reload ends the QUIC handshakes that are under way. */
  readonly reloadEndsQuicHandshakes?: true;
  /** Matches the lines of its output that say why it does not start. */
  readonly errorPattern: RegExp;
  /** Matches such a line if the statement is one that an older version or another distribution has. */
  readonly otherBuildPattern: RegExp;
  /** Returns whether a version may accept what such a line is about. To try one, the lab must build an image. */
  mayAccept?(version: string, error: string): boolean;
  /** Matches such a line if the lab's change of that statement cannot make a request fail. */
  readonly harmlessChangePattern: RegExp;
  /** Returns where the mistake is and what to do, if no version accepts what such a line is about and the line does not say where it is. */
  explainError?(error: string, texts: RejectedFiles['texts']): string | undefined;
  /** Returns the includes of a node's files that match nothing, if such lines complain of a name that those could define. */
  findAbsentDefinitions?(errors: readonly string[], files: ProgramFiles): readonly string[];
  /** Returns the statements that such a line is about, if the user's machine may accept them: with its build, or its other files. */
  findForeignLines(error: string, files: RejectedFiles): readonly FileLine[];
  /** Returns a file's text with one such statement rewritten or removed. The others keep their line numbers. */
  adaptStatement(text: string, line: number, error: string): string;
  /** The option that names its configuration file. */
  readonly configOption: string;
  /** Set if it has no default file, and does not start without that option. */
  readonly needsConfigOption?: true;
  /**
   * What a command line of it does, by the first row that has a match. Otherwise it starts the proxy. The options are in the
   * syntax that is common to grep -E and JavaScript, and match whole words.
   */
  readonly commandActions: readonly (readonly [options: string, action: 'query' | 'stop' | 'reload' | 'restart'])[];
  /** A shell command that succeeds once it serves. */
  readonly readyCommand: string;
  /** The statement that limits how long old workers serve after a reload. The group is its duration, by default in `unitMs`. */
  readonly shutdownTimeout: { readonly pattern: RegExp; readonly unitMs: number };
  /** Returns the shell command that must precede a reload, if its configuration reads a saved state. */
  formatSaveCommand?(config: string): string | undefined;
  /** Present if it checks its servers, and reports on them. */
  readonly state?: {
    readonly command: string;
    parse(output: string): readonly ServerState[];
    /** Returns a shell command that takes a server out of service as a fault does, or with `heals` puts it back. */
    formatChange(server: ServerState, kind: 'drain' | 'unhealthy', heals: boolean): string;
    /** A shell command that prints `NAME,COUNT` for each backend, with the number of requests so far. */
    readonly countCommand: string;
    /** A shell command that prints the clients in its stick tables with their servers, in a fixed order. */
    readonly clientsCommand: string;
    /** Replacements for the lab's own files, with which the first health checks run at once. */
    readonly quickStartFiles: Readonly<Record<string, string>>;
  };
}

/** A routing daemon. A node's key of its name has the main file. */
export interface RoutingProgram extends Omit<ProgramBase, keyof Syntax>, Syntax {
  /** The version that the lab chooses for a file that fits several. Absent if Debian has only one. */
  readonly defaultVersion?: string;
  readonly role: 'router';
  /** Where else a machine may have its main file. */
  readonly otherPaths: readonly string[];
  /** Set if a file can include others, so that a given file may be only a part of a configuration. */
  readonly supportsIncludes?: true;
  /** Returns the program that a main file seems to be for, if the lab runs this one in its place. It is then not reloaded. */
  findPredecessor?(file: SourceFile): string | undefined;
  /** Returns the errors in the output of its validation as `FILE:LINE: MESSAGE`, if it does not print them so itself. */
  listErrors?(output: string, node: LabNode): readonly string[];
  /** Explains why it has ended with this log, if the cause is in its files. `isCertain` is false if some were not given. */
  explainExit?(log: string, node: LabNode): { readonly hint: string; readonly isCertain: boolean } | undefined;
  /** Lists what the lab changes in a main file and the files that belong to it, because they are for an older program. */
  listChanges?(main: SourceFile, parts: readonly SourceFile[]): readonly FileChange[];
  /** Present if the node image lacks it. */
  addToImage?(parent: Image, hints: Pick<RoutingHints, 'version' | 'modules'>): Image;
  /** Configures a generated router for the domains that have a dialect. */
  configurePeer?(lab: Lab, node: LabNode): Partial<NodeConfig>;
  /** The process that speaks every protocol. FRR, which also runs the lab's own routers, has one for each. */
  readonly process?: string;
  /**
   * Set if graceful restart covers only a session that ends without a NOTIFICATION (RFC 4724 §4.2). The program sends one
   * when it stops, and lacks RFC 8538, so its routes also go when the hold time expires.
   */
  readonly withdrawsOnNotification?: true;
  /** The share of the agreed BGP hold time after which its hold timer may already expire. Defaults to 1. */
  readonly minHoldTimeShare?: number;
  readonly query: RoutingQuery;
  /** Prints its sessions. */
  readonly inspectCommand: readonly string[];
  /** Skips the statements that it does not know, and never fails. */
  read(tree: Block): RoutingHints;
  /**
   * Says what keeps a router's file from using `pathCount` equal BGP paths from `systemCount` autonomous systems. The
   * result completes a sentence that starts with the file's name.
   */
  findMultipathLimit(tree: Block, pathCount: number, systemCount: number): string | undefined;
  /** Finds the statement because of which the filter with this name rejects the route to a prefix. */
  findFilterError?(tree: Block, filter: string, route: string): FilterError | undefined;
  /** Returns the files of a node that runs it, the commands that validate them, and the programs to start. */
  configure(lab: Lab, node: LabNode, file: UserFile, hints: RoutingHints): Partial<NodeConfig>;
}

/** A packet filter, whose rules any node can load. */
export interface FirewallProgram extends ProgramBase {
  readonly role: 'firewall';
  /** Reads the log of a node that did not start. Undefined if its rules are not the reason. */
  explainRefusal(log: string, node: LabNode): FirewallRefusal | undefined;
  /** Like `recognizes`, for a file at a firewall's path, which may only include its rules. */
  loadsRules(text: string): boolean;
  /** Lists the single addresses from which the rules in a file accept VRRP. */
  listVrrpSenders(text: string): readonly Address[];
}

export interface FirewallRefusal {
  /** Names the file and the line. */
  readonly detail: string;
  /** Whether the user's machine would refuse the rules too. */
  readonly isFileError: boolean;
  readonly hint: string;
}

export type Program = DirectorProgram | DataPlaneProgram | ProxyProgram | RoutingProgram | FirewallProgram;
