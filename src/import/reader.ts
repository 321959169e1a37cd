import { dirname, isAbsolute, join } from 'node:path';
import { omitting } from './comment-out.ts';
import { type ConfigFilePath, type ConfigFileSource, filesBeside, HOME_OF_CONF } from './files.ts';
import { calling } from './hosts.ts';
import { beyond, IMPORT_LIMITS } from './limits.ts';
import type { ImportNotes } from './notes.ts';
import { type ConfigLocation, shownPath } from './source-location.ts';
import type { Omission } from './syntax-tree.ts';
import { type ConfigVariables, definitionIn, loneUse, repetitionIn, substituted } from './variables.ts';
import { trimmed, withoutComment } from './words.ts';

/** A non-empty line with comments removed and parameters expanded. */
export interface ConfigLine {
  readonly text: string;
  readonly place: ConfigLocation;
}

/** A configuration file and its contents. */
export interface LoadedConfigFile extends ConfigFilePath {
  readonly bytes: Buffer;
}

/** A configuration's expanded lines and the files they came from. */
export interface PreprocessedConfig {
  readonly lines: readonly ConfigLine[];
  /** The main file first. */
  readonly files: readonly LoadedConfigFile[];
  /** The host names used in `@` and `@^` conditionals. */
  readonly hosts: readonly string[];
}

/** Options for `preprocessConfig`. */
export interface PreprocessOptions {
  /** Whether files may be outside the folder of the configuration. */
  readonly allowOutside: boolean;
  /** The config-id that `@` conditionals are compared with. */
  readonly host: string | undefined;
  /** Statements to comment out. */
  readonly omissions: readonly Omission[];
  /** Maps host names in `@` conditionals to node names. Unlisted hosts are unchanged. */
  readonly called?: ReadonlyMap<string, string>;
}

type WorkItem =
  | { readonly text: string; readonly place: ConfigLocation }
  | { readonly set: readonly (readonly [string, string])[] };

const INCLUDE = /^include[rmwba]?\s+(\S.*)$/;

/** Reads a keepalived.conf with its includes, conditions, parameters and repetitions (keepalived.conf(5)). */
export function readConf(
  file: string,
  { allowOutside, host, omissions, called = new Map() }: PreprocessOptions,
  notes: ImportNotes,
): PreprocessedConfig {
  const files = calling(filesBeside(file, { allowOutside }), called);
  return readConfFrom(omitting(files, omissions, notes), file, host, notes);
}

/** Like `preprocessConfig`, but reads from the given file source. `host` is the config-id. */
export function readConfFrom(
  files: ConfigFileSource,
  local: string,
  host: string | undefined,
  notes: ImportNotes,
): PreprocessedConfig {
  const reader = new Preprocessor(files, host, notes);
  reader.file({ local, there: join(HOME_OF_CONF, 'keepalived.conf') }, []);
  return { lines: reader.lines, files: reader.files, hosts: [...reader.hosts] };
}

class Preprocessor {
  readonly lines: ConfigLine[] = [];
  readonly files: LoadedConfigFile[] = [];
  readonly hosts = new Set<string>();
  readonly #variables: ConfigVariables = new Map();
  readonly #files: ConfigFileSource;
  readonly #host: string | undefined;
  readonly #notes: ImportNotes;
  #full = false;

  constructor(files: ConfigFileSource, host: string | undefined, notes: ImportNotes) {
    this.#files = files;
    this.#host = host;
    this.#notes = notes;
    if (host !== undefined) this.#variables.set('_INSTANCE', host);
    this.#variables.set('_HASH', '#').set('_BANG', '!');
  }

  /** Reads a file. `includeChain` lists the include statements that led to it. */
  file({ local, there }: ConfigFilePath, via: readonly ConfigLocation[]): void {
    const from = via.at(-1);
    const tell = (message: string) =>
      from === undefined
        ? this.#notes.wrongFile(local, message)
        : this.#notes.wrong(from, `${shownPath(local)} ${message}`);
    if (this.files.length >= IMPORT_LIMITS.files) {
      this.#stop(from, beyond(IMPORT_LIMITS.files, 'included files'));
      return;
    }
    const taken = this.#files.take({ local, there });
    const text = taken.ok ? textOf(taken.value) : undefined;
    if (!taken.ok || text === undefined) {
      tell(taken.ok ? 'is a binary file, not a configuration' : taken.error);
      return;
    }
    this.files.push({ local, there, bytes: taken.value });
    this.#notes.addInput(local, text);
    const above = this.#variables.get('_PWD');
    this.#variables.set('_PWD', dirname(there));
    this.#text(text, local, there, via);
    if (above !== undefined) this.#variables.set('_PWD', above);
  }

  #stop(place: ConfigLocation | undefined, message: string): void {
    if (!this.#full) this.#notes.wrong(place ?? { file: this.files[0]?.local ?? '', line: 1 }, message);
    this.#full = true;
  }

  #text(text: string, local: string, there: string, via: readonly ConfigLocation[]): void {
    const raw = text.split(/\r?\n/);
    for (let n = 0; n < raw.length && !this.#full; n++) {
      const place = { file: local, line: n + 1 };
      let line = trimmed(withoutComment(raw[n] ?? ''));
      // A trailing backslash continues a definition on the next line.
      while (line.endsWith('\\') && n + 1 < raw.length && line.length <= IMPORT_LIMITS.line)
        line = `${line.slice(0, -1).trimEnd()}\n${trimmed(withoutComment(raw[++n] ?? ''))}`;
      if (line.length > IMPORT_LIMITS.line) this.#stop(place, beyond(IMPORT_LIMITS.line, 'characters in one line'));
      else if (line !== '') this.#all(line, place, there, via);
    }
  }

  /** Processes a line and all the lines it expands to. */
  #all(text: string, place: ConfigLocation, there: string, via: readonly ConfigLocation[]): void {
    const queue: WorkItem[] = [{ text, place }];
    while (queue.length > 0 && !this.#full) {
      const item = queue.pop();
      if (item === undefined) return;
      if ('set' in item) for (const [name, value] of item.set) this.#variables.set(name, value);
      else for (const next of this.#one(trimmed(item.text), place, there, via).toReversed()) queue.push(next);
      if (queue.length > IMPORT_LIMITS.lines)
        this.#stop(place, beyond(IMPORT_LIMITS.lines, 'lines after expanding repetitions'));
    }
  }

  /** Processes one line and returns its expansion, if any. */
  #one(text: string, place: ConfigLocation, there: string, via: readonly ConfigLocation[]): WorkItem[] {
    if (text === '') return [];
    const [, not, host, rest = ''] = /^@(\^?)([^\s]*)\s*(.*)$/s.exec(text) ?? [];
    if (host !== undefined) {
      this.hosts.add(host);
      const holds = (host === this.#host) !== (not === '^');
      return holds ? [{ text: rest, place }] : [];
    }
    const definition = definitionIn(text);
    if (definition) {
      this.#variables.set(definition.name, definition.value.trim());
      return [];
    }
    const repeated = repetitionIn(text);
    if (repeated === 'invalid') {
      this.#notes.wrong(place, 'expected ~SEQ(NAME, FIRST, STEP, LAST) or ~LST(NAME, VALUE, VALUE)', text);
      return [];
    }
    if (repeated) return repeated.rounds.flatMap((set) => [{ set }, { text: repeated.rest, place }]);
    const lone = this.#variables.get(loneUse(text) ?? '');
    if (lone !== undefined) {
      if (lone.length > IMPORT_LIMITS.line) this.#stop(place, beyond(IMPORT_LIMITS.line, 'characters in one line'));
      // Count every expansion as a line so that a self-referencing parameter cannot loop forever.
      this.#count(place);
      return lone.split('\n').map((line) => ({ text: line, place }));
    }
    const replaced = substituted(text, this.#variables);
    if (replaced === undefined) {
      this.#stop(place, 'a parameter refers to itself, or the expanded line is too long');
      return [];
    }
    if (replaced !== text && (replaced.includes('\n') || /^[@~$]/.test(replaced)))
      return replaced.split('\n').map((line) => ({ text: line, place }));
    const [, pattern] = INCLUDE.exec(replaced) ?? [];
    if (pattern !== undefined) this.#include(pattern.replace(/^(["'])(.*)\1$/, '$2'), place, there, via);
    else {
      this.#count(place, replaced.length);
      this.lines.push({ text: replaced, place });
    }
    return [];
  }

  #lines = 0;
  #characters = 0;
  #count(place: ConfigLocation, characters = 0): void {
    this.#characters += characters;
    if (++this.#lines > IMPORT_LIMITS.lines) this.#stop(place, beyond(IMPORT_LIMITS.lines, 'lines'));
    else if (this.#characters > IMPORT_LIMITS.characters)
      this.#stop(place, beyond(IMPORT_LIMITS.characters, 'characters after expanding variables'));
  }

  #include(pattern: string, place: ConfigLocation, there: string, via: readonly ConfigLocation[]): void {
    const onTheMachine = isAbsolute(pattern) ? pattern : join(dirname(there), pattern);
    const found = this.#files.find(onTheMachine);
    if (found.length === 0) {
      this.#notes.lose(place, `include ${pattern}: ${this.#files.missing(onTheMachine)}`);
      return;
    }
    for (const file of found) {
      const way = [...via.map((p) => p.file), place.file];
      if (way.includes(file.local)) {
        this.#notes.wrong(
          place,
          `${shownPath(file.local)} includes itself: ${[...way, file.local].map(shownPath).join(' → ')}`,
        );
        return;
      }
      if (via.length >= IMPORT_LIMITS.includes) {
        this.#stop(place, beyond(IMPORT_LIMITS.includes, 'nested includes'));
        return;
      }
      this.file(file, [...via, place]);
    }
  }
}

function textOf(bytes: Buffer): string | undefined {
  return bytes.includes(0) ? undefined : bytes.toString('utf8');
}
