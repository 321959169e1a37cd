// A stand-in server cannot answer a query or accept a login, so the lab's copy of ldirectord.cf asks it for a page instead.

import type { ImportNotes } from '../common/notes.ts';
import { type ConfigStatement, findStatements, readStringArg } from '../common/statements.ts';
import type { SourceFile } from '../common/syntax.ts';
import { listCheckedServices } from './checks.ts';
import { parseLdirectordConf } from './parser.ts';

/** Like an HTTP check, each sends a request over TCP, and waits `negotiatetimeout` for the response. */
const REPLACEABLE_SERVICES = 'mysql pgsql oracle ldap ldaps pop pops imap imaps nntp simpletcp'.split(' ');

const DIALOGUE_KEYS = ['service', 'request', 'receive', 'login', 'passwd', 'database'];

/** Lists the lines that say what the check of a virtual service sends and expects, if HTTP can take its place. */
function listDialogueLines(virtual: ConfigStatement, service: string): readonly ConfigStatement[] {
  const { block = [] } = virtual;
  const isReplaceable = REPLACEABLE_SERVICES.includes(service) && readStringArg(block, 'protocol') !== 'udp';
  return isReplaceable ? findStatements(block, ...DIALOGUE_KEYS) : [];
}

/** Returns a file whose checks the lab's servers can pass. Each line keeps its number. A lab with a changed check cannot pass. */
export function withStandInChecks(file: SourceFile, notes: ImportNotes): SourceFile {
  const replacements = new Map<number, string>();
  for (const virtual of findStatements(parseLdirectordConf(file), 'virtual', 'virtual6')) {
    const [service = ''] = listCheckedServices([virtual]);
    const [first, ...others] = listDialogueLines(virtual, service);
    if (!first) continue;
    replacements.set(first.location.line, '\tservice=http');
    for (const { location } of others) replacements.set(location.line, '');
    const text = `the lab's servers cannot pass the ${service} check, so its copy of the file has an HTTP check`;
    notes.omit(first.location, text, `${service} check`, 'to test yours, install your servers on blank nodes');
  }
  if (replacements.size === 0) return file;
  const lines = file.bytes.toString().split('\n');
  return { ...file, bytes: Buffer.from(lines.map((line, i) => replacements.get(i + 1) ?? line).join('\n')) };
}
