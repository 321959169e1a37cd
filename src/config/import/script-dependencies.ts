// Finds out what a tracked command tests for, by common shell idioms. Anything else gets a generic stand-in.

/** What a tracked command and its script depend on. */
export interface ScriptDependencies {
  /** The names of processes that must be running. */
  readonly processes: readonly string[];
  /** A local port that must accept connections. */
  readonly listener: { readonly port: string; readonly usesTls: boolean } | undefined;
  /** Web pages that must exist. */
  readonly pages: readonly string[];
  /** Set if the command only tests that this file exists. */
  readonly requiredFile: string | undefined;
  /** A file whose existence fails the script, for maintenance. */
  readonly flagFile: string | undefined;
  /** Whether the command is a network client that exits by itself. Without a `listener`, it needs another host. */
  readonly isNetworkClient: boolean;
  /** The calls of `systemctl`, `service` and init scripts, as written. */
  readonly serviceManagers: readonly string[];
  /** Whether the script gives up by stopping keepalived. */
  readonly stopsKeepalived: boolean;
  /** Whether the script tries to repair a failure by starting nginx. */
  readonly startsNginx: boolean;
}

/** The group is the name of the process. */
const PROCESS_PATTERNS = [
  /\b(?:(?:killall|pkill)(?= -(?:0|s 0)\b)|pidof|pgrep)(?: -u root| -(?![uUgGP]\b)\S+)*(?: 0)? ["']?(\w[\w.-]*)/g,
  /\bps\b[^|\n]* -C ?["']?(\w[\w.-]*)/g,
  /\bps\b[^|\n]*\|(?:[^|\n]*\|)*? *e?grep (?!-v)(?:-\S+ )*["']?(\w[\w.-]*)/g,
  /\bsystemctl(?: -\S+)* (?:is-active|status)(?: -\S+)* (\w[\w-]*)/g,
  /(?:\bservice |\/init\.d\/)(\w[\w-]*) status/g,
];
const LOCALHOST = String.raw`(?:localhost|127\.0\.0\.1)`;
/** The groups are the URL scheme, if any, and the port. */
const PORT_PATTERNS = [
  new RegExp(String.raw`\bcurl\b[^\n]*?[\s"'](?:(https?)://)?${LOCALHOST}(?::(\d+))?(?![\w:.])`),
  new RegExp(String.raw`\bnc\b[^\n]* ()${LOCALHOST} (\d+)`),
  new RegExp(String.raw`/dev/tcp/()${LOCALHOST}/(\d+)`),
  /\b(?:netstat|ss) [^\n]*?()[:\s"'](\d{2,5})\b/,
];
const FLAG_FILE_PATTERN =
  /\[\[? +-[fe] +(\/[\w./-]+) +\]\]? *(?:&&|;?\s*then)\s*exit +[1-9]|\btest +! +-[fe] +(\/[\w./-]+)/;
const REQUIRED_FILE_PATTERN = /^(?:\/\S+\/)?test -[ef] ((?:\/\w[\w.-]*)+)$/;
/** A test for a file in the usual document roots of web servers. */
const PAGE_PATTERN = /\s-[efrs]\s+["']?(\/(?:var\/www|usr\/share\/nginx|srv)(?:\/\w[\w.-]*)+\.(?:html?|php))\b/g;
const NETWORK_CLIENT_PATTERN = /^(?:\S*\/)?(?:(?:ar)?ping\b.* -[a-z]*[cw]|curl |nc\b.* -[a-z]*z)/;

/** Analyzes a `script` statement. `script` is the text of the file that it runs, or empty. */
export function findScriptDependencies(command: string, script: string): ScriptDependencies {
  const text = `${command}\n${simplifyScript(script)}`;
  const findAll = (pattern: RegExp) => [...text.matchAll(pattern)].flatMap(([, value]) => value ?? []);
  const [portMatch] = PORT_PATTERNS.flatMap((pattern) => [pattern.exec(text)].filter((match) => match !== null));
  const usesTls = portMatch?.[1] === 'https';
  return {
    processes: [...new Set(PROCESS_PATTERNS.flatMap(findAll))].filter((name) => name !== 'keepalived'),
    listener: portMatch && { port: portMatch[2] ?? (usesTls ? '443' : '80'), usesTls },
    pages: findAll(PAGE_PATTERN),
    requiredFile: REQUIRED_FILE_PATTERN.exec(command)?.[1],
    flagFile: FLAG_FILE_PATTERN.exec(text)?.slice(1).find(Boolean),
    isNetworkClient: NETWORK_CLIENT_PATTERN.test(command),
    serviceManagers: findAll(/(?<![\w./-])((?:\/[\w/]+\/)?(?:systemctl|service)|\/etc\/init\.d\/[\w-]+)(?= )/g),
    stopsKeepalived: /\b(?:killall|pkill|stop)\b[^\n]*\bkeepalived\b|\bkeepalived stop\b/.test(text),
    startsNginx: /(^\s*|bin\/)nginx\b/m.test(text),
  };
}

/** Returns why a tracked script file can never fail, or undefined if it may. */
export function explainNeverFailing(script: string): string | undefined {
  if (script.startsWith('\x7fELF')) return undefined;
  // keepalived 2.3.3 counts a file that it cannot execute as successful.
  if (!script.startsWith('#!')) return 'it has no #! line';
  const code = simplifyScript(script).trim();
  const mayFail = /^#!.* -\w*e/.test(script) || /\bset\s+-|\b(?:exec|trap|kill\w*|stop)\b|\bexit(?!\s+0\b)/.test(code);
  return /^#!.*sh\b/.test(script) && /(?:^|[\n;])\s*exit 0$/.test(code) && !mayFail
    ? 'it always exits with 0'
    : undefined;
}

/** Removes the comments of a shell script, and replaces variables that are assigned a literal word. */
function simplifyScript(script: string): string {
  const text = script.replaceAll(/^\s*#.*/gm, '');
  const assignments = [...text.matchAll(/^\s*(\w+)=(["']?)([\w:/.-]+)\2\s*$/gm)];
  const values = new Map(assignments.map(([, name, , value]) => [name, value]));
  return text.replaceAll(/\$\{?(\w+)\}?/g, (use, name: string) => values.get(name) ?? use);
}
