// Finds the files that look like a director's configuration, but must not make a director or become a part of one.

import { basename, dirname, resolve } from 'node:path';
import type { Program } from '../../programs/program.ts';
import { hidesAddress, redirectsOnServer, restrictsArp } from './boot-files.ts';

interface DetectedFile {
  readonly file: string;
  readonly text: string;
  readonly program: Program | undefined;
}

/** A word by which a name marks another version of a file, rather than the file of another machine. */
const VERSION_LABEL =
  /(^|[._ -])(old|new|orig|bak|copy|tmp|test|draft|maint(enance)?|drain|v\d+|20\d\d-?\d\d-?\d\d\d*)($|[._ -])/i;
/** How keepalived, ldirectord and ipvsadm select DR or TUN mode. */
const DIRECT_RETURN = /\b(lb_kind|lvs_method)\s+(DR|TUN)\b|^\s*real6?\s*=.*\b(gate|ipip)\b|\s-r\s.*\s-[gi]\b/m;

/** Returns whether two files of keepalived or HAProxy define the same thing, so that neither is a part of the other. */
export function haveCommonSection(...texts: readonly [string, string]): boolean {
  const titles = /(?<=^[ \t]*)(global_defs|(vrrp_instance|virtual_server)( [\w.:-]+)+|(frontend|listen) [\w.:-]+$)/gm;
  const [a, b] = texts.map((text): readonly string[] => text.match(titles) ?? []);
  return a?.some((title) => b?.includes(title)) ?? false;
}

/** Returns whether a machine could run only one of two files of a program. */
function competes({ text, program }: DetectedFile, main: DetectedFile): boolean {
  if (program?.role === 'proxy') return program.isMainFile(text) && program.isMainFile(main.text);
  return program?.role === 'director' ? haveCommonSection(text, main.text) : program?.role === 'router';
}

/** A file with the program's usual name has precedence in the folder of a host, and over its other versions. */
function isAlternative(own: DetectedFile, alike: readonly DetectedFile[]): boolean {
  const usual = alike.filter(({ file, program }) => basename(file) === program?.fileName);
  const main = usual.find(({ file }) => resolve(dirname(file)) === resolve(dirname(own.file)));
  if (!main || main === own || !competes(own, main)) return false;
  const isInHostFolder = usual.length > 1;
  return isInHostFolder || VERSION_LABEL.test(basename(own.file));
}

/** The script of a real server may have firewall rules, which are not those of the directors. */
function isForServers({ file, text, program }: DetectedFile, files: readonly DetectedFile[]): boolean {
  if (program?.role !== 'firewall' || !files.some((other) => DIRECT_RETURN.test(other.text))) return false;
  return (hidesAddress(text) && restrictsArp(text)) || redirectsOnServer(file, text);
}

/** @param files The given files that a program recognizes, and that no keepalived.conf includes. */
export function isSpareFile(own: DetectedFile, files: readonly DetectedFile[]): boolean {
  const alike = files.filter(({ program }) => program === own.program);
  return isAlternative(own, alike) || isForServers(own, files);
}
