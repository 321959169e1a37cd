import { appendFileSync, closeSync, createReadStream, createWriteStream, rmSync } from 'node:fs';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { constants, createGzip } from 'node:zlib';
import type { Event } from '../../core/events.ts';
import type { Lab } from '../../core/model/lab.ts';
import { listUserFiles } from '../../core/model/lab-secrets.ts';
import { escapeUnprintable, toPrintableJson } from '../../core/text/escape.ts';
import { Redactor } from '../../core/text/secrets.ts';
import {
  DEFAULT_MODES,
  ensureFolder,
  isWorldReadable,
  type OutputModes,
  openRestricted,
  PRIVATE_MODES,
  prepareOutputPath,
  toReportWriteError,
  writeRestricted,
} from '../../core/util/safe-files.ts';
import { attempt, isFile, statPath } from '../../core/util/safe-read.ts';

/**
 * The evidence folder of a test run. Data is written as it arrives, so it survives an interruption. Write errors do not
 * stop the test; the owner reports `writeError` at the end.
 */
export class Evidence {
  readonly folder: string;
  /** The first write error, if any. */
  writeError: unknown;
  /** Paths of the files that were written, by their names. */
  readonly #paths = new Map<string, string>();
  /** Descriptors stay open because a capture arrives in thousands of small chunks. */
  readonly #openFiles = new Map<string, number>();

  /** Masks the lab's secrets in text files. */
  readonly redactor: Redactor;
  readonly #fileMode: number;

  constructor(folder: string, redactor = new Redactor(), modes = DEFAULT_MODES) {
    this.redactor = redactor;
    this.#fileMode = modes.file;
    this.folder = folder;
    ensureFolder(folder);
  }

  /** Writes a text file with control characters escaped, and returns its name. */
  write(name: string, content: string): string {
    // Structured files are redacted field by field before they are serialized, which keeps their syntax intact.
    const text = /\.(json|xml)$/.test(name) ? content : this.redactor.redact(content);
    this.#tryWrite(() => writeRestricted(this.#resolvePath(name), escapeUnprintable(text), this.#fileMode));
    return name;
  }

  /** Empties a file, and removes the compressed one that an earlier run may have left. */
  reset(name: string): void {
    this.write(name, '');
    this.#tryWrite(() => rmSync(join(this.folder, `${name}.gz`), { force: true }));
  }

  /** Removes a file, if it exists. */
  remove(name: string): void {
    this.close();
    this.#tryWrite(() => rmSync(join(this.folder, name), { force: true }));
    this.#paths.delete(name);
  }

  /** Replaces closed files with NAME.gz, which tshark, Wireshark and `lab report` read directly. */
  async compress(names: readonly string[]): Promise<void> {
    try {
      for (const name of names) {
        const path = this.#resolvePath(name);
        const fd = openRestricted(this.#resolvePath(`${name}.gz`), 'w', this.#fileMode);
        // Higher levels take twice as long and save little more.
        const gzip = createGzip({ level: constants.Z_BEST_SPEED });
        await pipeline(createReadStream(path), gzip, createWriteStream('', { fd }));
        rmSync(path);
        this.#paths.delete(name);
      }
    } catch (error) {
      this.writeError ??= toReportWriteError(error, this.folder);
    }
  }

  /** Appends to a file. Text is escaped as in `write`; buffers are written unchanged. */
  append(name: string, content: string | Buffer): void {
    this.#tryWrite(() => {
      const file = this.#openFiles.get(name) ?? openRestricted(this.#resolvePath(name), 'a', this.#fileMode);
      this.#openFiles.set(name, file);
      appendFileSync(file, typeof content === 'string' ? escapeUnprintable(content) : content);
    });
  }

  get fileNames(): readonly string[] {
    return [...this.#paths.keys()];
  }

  /** Closes all files. A later append reopens its file. */
  close(): void {
    for (const file of this.#openFiles.values()) this.#tryWrite(() => closeSync(file));
    this.#openFiles.clear();
  }

  #resolvePath(name: string): string {
    const path = this.#paths.get(name) ?? prepareOutputPath(join(this.folder, name));
    this.#paths.set(name, path);
    return path;
  }

  #tryWrite(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.writeError ??= toReportWriteError(error, this.folder);
    }
  }

  /** Appends bytes to a capture. */
  readonly appendPacket = (segment: string, bytes: Buffer): void => this.append(getPcapFileName(segment), bytes);

  /** Appends an event to the run's log, one JSON object per line, with its time. It omits what only shows progress. */
  appendEvent(event: Event): void {
    if (event.type === 'checking') return;
    this.append(EVENTS_FILE, `${toPrintableJson({ at: new Date().toISOString(), ...abbreviateEvent(event) })}\n`);
  }
}

/** Most events are passed checks, whose details are in results.json. */
function abbreviateEvent(event: Event): object {
  if (event.type !== 'check' || event.result.verdict !== 'passed') return event;
  const { id, subject, verdict } = event.result;
  return { ...event, result: { id, subject, verdict } };
}

/** Returns the modes for a lab's report: private if the lab file, or any file that it uses, is private. */
export function getReportModes(lab: Lab): OutputModes {
  const modes = listUserFiles(lab).map((file) => file.mode);
  const addMode = (path: string) => {
    const stats = attempt(() => statPath(path));
    if (stats) modes.push(stats.mode);
  };
  for (const { path } of lab.sourceMap?.files ?? []) addMode(path);
  if (lab.from !== undefined) {
    const inFolder = join(lab.from, 'lab.yaml');
    addMode(attempt(() => isFile(inFolder)) ? inFolder : lab.from);
  }
  return modes.every(isWorldReadable) ? DEFAULT_MODES : PRIVATE_MODES;
}

/** Returns the name of a segment's capture in the evidence folder. */
export function getPcapFileName(segment: string): string {
  return `${segment}.pcap`;
}

/** Returns the name of the file that holds the packets of a segment's failed steps until they have been diagnosed. */
export function getDiagnosisPcapName(segment: string): string {
  return `${segment}.pcap.tmp`;
}

export const EVENTS_FILE = 'events.ndjson';

/** The file in a report folder that holds the tested lab. */
export const SAVED_LAB_FILE = 'lab.json';
