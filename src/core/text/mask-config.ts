// Masks the credentials that one line does not show as such: in a continuation line, or in the definition of a variable.

import { MASK, maskCredentials } from './secrets.ts';

type Lines = readonly string[];

/** Only this much of a long statement is searched again for each of its lines. */
const MAX_STATEMENT_LENGTH = 500;
/** Limits the work for variables that are defined by other variables. */
const MAX_VARIABLE_DEPTH = 16;

const VARIABLE_USE = /(?<=\$\{?)[A-Za-z_]\w*/g;
/** `$NAME=VALUE` of keepalived, and `NAME=VALUE` of a shell. */
const ASSIGNMENT = /(?<!\S)\$?([A-Za-z_]\w*)=(?=.)/g;
/** An address or a port is often an argument of a script, and a reader needs it. */
const PUBLIC_VALUE = /^["']?(?:\d{1,5}|\d{1,3}(?:\.\d{1,3}){3}(?:[/:]\d+)?)["']?\s*$/;
const NGINX_MAP = /^\s*map\s+(.{1,200}?)\s+\$(\w+)\s*\{/;
/** The parts of a request in which a client may send a credential. */
const CLIENT_VALUE = /\$\{?(?:http_(?!host|upgrade|user_agent)|arg_|cookie_)/;

/** Returns the lines of a cluster's configuration files, which may use each other's variables, with their credentials masked. */
export function maskConfigFiles(files: readonly Lines[]): string[][] {
  let masked = files.map(maskStatements);
  const hidden = new Set<string>();
  for (let depth = 0; depth < MAX_VARIABLE_DEPTH; depth++) {
    const knownCount = hidden.size;
    for (const name of listHiddenVariables(files.flat(), masked.flat())) hidden.add(name);
    if (depth > 0 && hidden.size === knownCount) break;
    masked = masked.map((lines, i) => maskDefinitions(files[i] ?? [], lines, hidden));
  }
  return masked;
}

function removeComment(line: string): string {
  return line.replace(/(?<!\S)#.*/, '').trim();
}

function maskWholeLine(line: string): string {
  return line.replace(/\S.*/, MASK);
}

/** Returns whether the statements of a file end with a semicolon, as those of nginx and BIRD do, and not with their line. */
function usesSemicolons(lines: Lines): boolean {
  const code = lines.map(removeComment).filter((line) => /[^{}]$/.test(line));
  return code.filter((line) => line.endsWith(';')).length > code.length / 3;
}

/** Masks each line, and all of a line that continues a statement at a point where a credential may be. */
function maskStatements(lines: Lines): string[] {
  const unfinishedEnd = usesSemicolons(lines) ? /[^;{}]$/ : /\\$/;
  // Most lines of a large file are repeated.
  const maskedTexts = new Map<string, string>();
  const mask = (text: string) => maskedTexts.getOrInsertComputed(text, maskCredentials);
  let statementStart = '';
  return lines.map((line) => {
    const masked = mask(line);
    const code = removeComment(line);
    if (code === '') return masked;
    const statement = `${statementStart} ${line.trim()}`;
    const continuesCredential = statementStart !== '' && !mask(statement).endsWith(masked.trim());
    const joined = `${statementStart} ${code.replace(/\\$/, '').trimEnd()}`;
    statementStart = unfinishedEnd.test(code) ? joined.slice(0, MAX_STATEMENT_LENGTH) : '';
    return continuesCredential ? maskWholeLine(line) : masked;
  });
}

/** Lists the variables that are used in a masked part of a line. */
function listHiddenVariables(lines: Lines, masked: Lines): readonly string[] {
  return lines.flatMap((line, i) => {
    if (line === masked[i]) return [];
    const visible = new Set(masked[i]?.match(VARIABLE_USE));
    return (line.match(VARIABLE_USE) ?? []).filter((name) => !visible.has(name));
  });
}

/** Masks the values of the hidden variables, and the entries of a `map` that looks up what a client has sent. */
function maskDefinitions(lines: Lines, masked: Lines, hidden: ReadonlySet<string>): string[] {
  let isInSecretMap = false;
  return masked.map((shown, i) => {
    const code = removeComment(lines[i] ?? '');
    if (isInSecretMap) {
      isInSecretMap = !code.endsWith('}');
      return code === '}' ? shown : maskWholeLine(shown);
    }
    const [, source = '', variable = ''] = NGINX_MAP.exec(code) ?? [];
    if (hidden.has(variable) || CLIENT_VALUE.test(source)) {
      isInSecretMap = !code.endsWith('}');
      return shown.replace(/\{\s+\S.*/, `{ ${MASK}`);
    }
    return maskAssignment(shown, hidden);
  });
}

function maskAssignment(line: string, hidden: ReadonlySet<string>): string {
  for (const { 0: assignment, 1: name = '', index } of line.matchAll(ASSIGNMENT)) {
    const valueStart = index + assignment.length;
    if (hidden.has(name) && !PUBLIC_VALUE.test(line.slice(valueStart))) return line.slice(0, valueStart) + MASK;
  }
  return line;
}
