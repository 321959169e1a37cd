// Finds out what a tracked command tests for, by common shell idioms. Anything else gets a generic stand-in.
// The patterns match text, not syntax, on purpose: a script with wrong quotes must still be recognized, so that it runs
// and fails instead of being replaced.

/** What a tracked command and its script depend on. */
export interface ScriptDependencies {
  /** The names of processes that must be running. */
  readonly processes: readonly string[];
  /** Searched command lines that have arguments, such as `unbound -d`. */
  readonly commandLines: readonly string[];
  /** Whether one of the processes may be enough. */
  readonly hasAlternatives: boolean;
  /** The local ports that must accept connections. */
  readonly listeners: readonly { readonly port: string; readonly usesTls: boolean }[];
  /** Whether it expects a response that only the user's program can send. */
  readonly readsResponse: boolean;
  /** Web pages that must exist. */
  readonly pages: readonly string[];
  /** Set if the command only tests that this file exists. */
  readonly requiredFile: string | undefined;
  /** A file whose existence fails the script, for maintenance. */
  readonly flagFile: string | undefined;
  /** Whether the command is a network client that exits by itself. Without `listeners`, it needs another host. */
  readonly isNetworkClient: boolean;
  /** The calls of `systemctl`, `service` and init scripts, as written. */
  readonly serviceManagers: readonly string[];
  /** Whether the script runs a command with `sudo`. */
  readonly usesSudo: boolean;
  /** Whether the script gives up by stopping keepalived. */
  readonly stopsKeepalived: boolean;
  /** Whether the script tries to repair a failure by starting nginx. */
  readonly startsNginx: boolean;
}

/** The group is the name of the process. */
const PROCESS_PATTERNS = [
  /\b(?:(?:killall|pkill)(?= -(?:0|s 0)\b)|pidof|pgrep)(?: -u root| -(?![uUgGP]\b)\S+)*(?: 0)? ["']?(\w[\w.-]*)/g,
  /\bps\b[^|\n]* -C ?["']?(\w[\w.-]*)/g,
  /(?<!(?:docker|compose|podman) )\bps\b[^|\n]*\|(?:[^|\n]*\|)*? *e?grep (?!-v)(?:-\S+ )*["']?(\w[\w.-]*)/g,
  /\bsystemctl(?: -\S+)* (?:is-active|status)(?: -\S+)* (\w[\w-]*)/g,
  /(?:\bservice |\/init\.d\/)(\w[\w-]*) status/g,
];
const COMMAND_LINE_PATTERN = /\b[ep]?grep (?:-[^v\s]+ )*["'](\w[\w.-]* [\w ./:=-]+)["']/g;
const LOCALHOST = String.raw`(?:localhost|127\.0\.0\.1)`;
/** The groups are the URL scheme, if any, and the port. */
const PORT_PATTERNS = [
  new RegExp(String.raw`\bcurl\b[^\n]*?[\s"'](?:(https?)://)?${LOCALHOST}(?::(\d+))?(?![\w:.])`, 'g'),
  new RegExp(String.raw`\bnc\b[^\n]*? ()${LOCALHOST} (\d+)`, 'g'),
  new RegExp(String.raw`/dev/tcp/()${LOCALHOST}/(\d+)`, 'g'),
  /\b(?:netstat|ss) [^\n]*?()[:\s"'](\d{2,5})\b/g,
];
/** `a || b`, unless b gives up; `! a && ! b`; or a second count that must be 0 too. */
const ALTERNATIVES_PATTERN =
  /\|\|(?!\s*(?:exit|\{|[^|;\n]*\bkeepalived\b))|&&\s*[![]|(?:\[|\btest)\s[^\];\n]*\s-[ao]\s|\belif\b/;
/** The output of curl goes to a filter or a variable, and the line mentions no status code. */
const RESPONSE_PATTERN =
  /^(?!.*(?:\b200\b|http_code|HTTP|\s-\w*I|\/dev\/null(?! *\| *e?grep))).*(?:\bcurl\b[^|\n]*\|[^|]|(?:\$\(|`) *\S*curl\b)/m;
const APPLICATION_CLIENT_PATTERN = /\b(?:mysql(?:admin)? +-|redis-cli |psql |pg_isready|dig |nslookup )/;
/** `[ -f FILE ] && exit 1`, the same with `if`, or `test ! -f FILE`. */
const FLAG_FILE_PATTERN =
  /(?<!! |\[)\[\[? +-[fe] +(\/[\w./-]+) +\]\]? *(?:&&|;?\s*then)\s*exit +[1-9]|(?<!if )\btest +! +-[fe] +(\/[\w./-]+)/;
const REQUIRED_FILE_PATTERN = /^(?:\/\S+\/)?test -[ef] ((?:\/\w[\w.-]*)+)$/;
/** A test for a file in the usual document roots of web servers. */
const PAGE_PATTERN =
  /(?:\[|\btest|\s-[ao]|&&|\|\||!)\s+-[efrs]\s+["']?(\/(?:var\/www|usr\/share\/nginx|srv)(?:\/\w[\w.-]*)+\.(?:html?|php))\b/g;
const NETWORK_CLIENT_PATTERN = /^(?:\S*\/)?(?:(?:ar)?ping\b.* -[a-z]*[cw]|curl |nc\b.* -[a-z]*z)/;

/** Analyzes a `script` statement. `script` is the text of the file that it runs, or empty. */
export function findScriptDependencies(command: string, script: string): ScriptDependencies {
  const code = `${command}\n${simplifyScript(script, command.trim().split(/\s+/).slice(1))}`;
  // `grep [h]aproxy` keeps grep from finding itself.
  const text = code.replaceAll(/\[(\w)\]/g, '$1');
  const findAll = (pattern: RegExp) => [...text.matchAll(pattern)].flatMap(([, value]) => value ?? []);
  const listeners = PORT_PATTERNS.flatMap((pattern) => [...text.matchAll(pattern)]).map(([, scheme, port]) => ({
    port: port ?? (scheme === 'https' ? '443' : '80'),
    usesTls: scheme === 'https',
  }));
  const flagFile = FLAG_FILE_PATTERN.exec(text)?.slice(1).find(Boolean);
  return {
    processes: [...new Set(PROCESS_PATTERNS.flatMap(findAll))].filter((name) => name !== 'keepalived'),
    commandLines: findAll(COMMAND_LINE_PATTERN),
    hasAlternatives: ALTERNATIVES_PATTERN.test(text) || succeedsEarly(text),
    listeners: listeners.filter((a) => a.usesTls || !listeners.some((b) => b.port === a.port && b.usesTls)),
    readsResponse: RESPONSE_PATTERN.test(text) || APPLICATION_CLIENT_PATTERN.test(text),
    pages: findAll(PAGE_PATTERN).filter((page) => page !== flagFile),
    requiredFile: REQUIRED_FILE_PATTERN.exec(command)?.[1],
    flagFile,
    isNetworkClient: NETWORK_CLIENT_PATTERN.test(command),
    serviceManagers: findAll(/(?<![\w./-])((?:\/[\w/]+\/)?(?:systemctl|service)|\/etc\/init\.d\/[\w-]+)(?= )/g),
    usesSudo: /(?<![\w./-])sudo /.test(text),
    stopsKeepalived: /^(?=.*\b(?:p?kill|killall|stop)\b).*\bkeepalived\b/m.test(text),
    startsNginx: /(^[ \t]*|bin\/)nginx\b/m.test(text),
  };
}

/** Returns whether `exit 0` comes before a command that may be another test. */
function succeedsEarly(code: string): boolean {
  const later = code.split(/\bexit 0\b/).slice(1);
  return splitCommands(later.join(';')).some(
    (command) => !/^(?:else\s*)?(?:fi|exit \d+|echo [^&|$`]*)?$/.test(command),
  );
}

function splitCommands(code: string): readonly string[] {
  return code.split(/[\n;]/).flatMap((command) => command.trim() || []);
}

/**
 * Returns why execve(2) rejects a file, or undefined if it may run. keepalived 2.3.3 counts such a file as successful and
 * logs nothing (system_call_script in lib/notify.c).
 */
export function explainUnexecutable(script: string): string | undefined {
  if (script.startsWith('\x7fELF')) return undefined;
  if (!script.startsWith('#!')) return /^\s+#!/.test(script) ? 'it has white space before #!' : 'it has no #! line';
  return /^#![^\s]+\r/.test(script) ? 'it has Windows line endings' : undefined;
}

/** A command that keepalived passes to /bin/sh instead of executing it (check_script_secure in lib/notify.c). */
export const SOCKET_REDIRECTION = /^<\s*\/dev\/tcp\//;
const BASH_SYNTAX = /\[\[ |\[ [^\]\n]* == |^[ \t]*(?:function|source|let|declare) |\/dev\/tcp\//m;

/** Returns whether a command, or the script that it runs, works only where /bin/sh is bash. */
export function needsBashAsSh(command: string, script = ''): boolean {
  const usesSh = /^(?:\S*\/)?sh\s/.test(command) || /^#!.*[ /]sh\b/.test(script);
  return SOCKET_REDIRECTION.test(command) || (usesSh && BASH_SYNTAX.test(`${command}\n${simplifyScript(script)}`));
}

/** Returns why a tracked script file can never fail, or undefined if it may. */
export function explainNeverFailing(script: string): string | undefined {
  const defect = explainUnexecutable(script);
  if (defect !== undefined) return defect;
  const code = simplifyScript(script).trim();
  const mayFail = /^#!.* -\w*e/.test(script) || /\bset\s+-|\b(?:exec|trap|kill\w*|stop)\b|\bexit(?!\s+0\b)/.test(code);
  return /^#!.*sh\b/.test(script) && !mayFail && endsWithSuccess(code) ? 'it always exits with 0' : undefined;
}

/** Returns whether the last command of a script cannot fail, in any branch of a final `if`. */
function endsWithSuccess(code: string): boolean {
  const commands = splitCommands(code);
  const endsBranch = (i: number) => commands.at(-1) === 'fi' && /^(?:else|elif|fi)\b/.test(commands[i + 1] ?? '');
  return commands.every((command, i) => (i + 1 < commands.length && !endsBranch(i)) || alwaysSucceeds(command));
}

/** A pipeline has the status of its last command, and `a || b` succeeds if b does (POSIX Shell Command Language §2.9). */
function alwaysSucceeds(command: string): boolean {
  const unquoted = command.replaceAll(/"[^"]*"|'[^']*'/g, 'text');
  const last = unquoted.replace(/^(?:then|else) /, '').replace(/^[^&]*\|\s*/, '');
  // A single `>` may write the result to a tracked file.
  return /^(?:exit 0|fi|true|:|(?:echo|printf|logger|sleep|wc|tee -a)(?: (?:[^&>]|>>)*)?)$/.test(last);
}

/** The groups are the name, the quote and the value. */
const ASSIGNMENT_PATTERN = /^[ \t]*(?:export +|readonly +)?(\w+)=(["']?)([\w:/.${}-]+)\2(?:[ \t]+#.*)?\s*$/gm;

/** Removes comments and line continuations, and replaces arguments and variables whose value is a literal word. */
function simplifyScript(script: string, args: readonly string[] = []): string {
  const code = script.replaceAll(/^[ \t]*#.*/gm, '').replaceAll(/ ?\\\n[ \t]*/g, ' ');
  const values = new Map(args.flatMap((arg, i) => (/^[\w:/.-]+$/.test(arg) ? [[String(i + 1), arg] as const] : [])));
  // `${NAME:-word}` is that word only if nothing else sets the variable.
  const isUnset = (name: string) =>
    /^\d+$/.test(name) ? Number(name) > args.length : !new RegExp(`\\b${name}=(?!"?\\$\\{${name}:-)`).test(code);
  const expand = (text: string) =>
    text
      .replaceAll(/\$\{(\w+):-([\w:/.-]+)\}/g, (_, name: string, word: string) =>
        isUnset(name) ? word : `\${${name}}`,
      )
      .replaceAll(/\$(?:\{\w+\}|\w+)/g, (use) => values.get(use.replaceAll(/[${}]/g, '')) ?? use);
  for (const [, name = '', , value = ''] of code.matchAll(ASSIGNMENT_PATTERN))
    if (!expand(value).includes('$')) values.set(name, expand(value));
  return expand(code);
}
