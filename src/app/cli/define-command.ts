import { InvalidArgumentError, Option } from 'commander';
import { CLOCK_CHOICES, DRIVERS, KERNEL_CHOICES, PORT_BACKENDS } from '../../core/model/keywords.ts';
import { parseDuration } from '../../core/net/duration.ts';

/** What shell completion offers for an argument or flag value. */
export type CompletionSource =
  | 'lab'
  | 'running lab'
  | 'lab or running lab'
  | 'node'
  | 'capture-point'
  | 'fault'
  | 'service'
  | 'client'
  | 'command'
  | 'file'
  | 'folder'
  | 'none';

/** A command-line flag. `T` is the type of its parsed value. */
export class Flag<T> {
  readonly option: Option;
  readonly completes: CompletionSource;
  /** For type inference only; never set at run time. */
  declare readonly valueType: T;

  constructor(option: Option, completes: CompletionSource = 'none') {
    this.option = option;
    this.completes = completes;
  }

  /** Returns the flag with a default value, shown in the help as `label`. */
  withDefault(value: Exclude<T, undefined>, label?: string): Flag<Exclude<T, undefined>> {
    return new Flag(this.option.default(value, label), this.completes);
  }
}

/** A switch, such as `--json`. */
export function booleanFlag(syntax: string, help: string): Flag<boolean | undefined> {
  return new Flag(new Option(syntax, help));
}

/** `--no-wait`: true unless it is present. */
export function negatedFlag(syntax: string, help: string): Flag<boolean> {
  return new Flag(new Option(syntax, help));
}

/** A flag with one value, such as `--report <dir>`. */
export function stringFlag(syntax: string, help: string, completes?: CompletionSource): Flag<string | undefined> {
  return new Flag(new Option(syntax, help), completes);
}

/** A flag with several values, such as `--clients <client...>`. */
export function stringListFlag(
  syntax: string,
  help: string,
  completes?: CompletionSource,
): Flag<readonly string[] | undefined> {
  return new Flag(new Option(syntax, help), completes);
}

export function requiredFlag(syntax: string, help: string, completes?: CompletionSource): Flag<string> {
  return new Flag(new Option(syntax, help).makeOptionMandatory(), completes);
}

export function choiceFlag<const T extends string>(
  syntax: string,
  help: string,
  choices: readonly T[],
): Flag<T | undefined> {
  return new Flag(new Option(syntax, help).choices(choices));
}

/** A flag whose value is converted. `parse` returns an error message for an invalid value. */
export function parsedFlag<T>(
  syntax: string,
  help: string,
  parse: (input: string, previous: T | undefined) => T | string,
): Flag<T | undefined> {
  return new Flag(
    new Option(syntax, help).argParser((input: string, previous: T | undefined) => {
      const value = parse(input, previous);
      if (typeof value === 'string') throw new InvalidArgumentError(value);
      return value;
    }),
  );
}

/** An integer from 0 to `max`. */
export function countFlag(syntax: string, help: string, max = Number.POSITIVE_INFINITY): Flag<number | undefined> {
  const problem = Number.isFinite(max) ? `expected an integer from 0 to ${max}` : 'expected a non-negative integer';
  return parsedFlag<number>(syntax, help, (input) => parseInteger(input, 0, max) ?? problem);
}

export function positiveIntegerFlag(syntax: string, help: string): Flag<number | undefined> {
  return parsedFlag<number>(syntax, help, (input) => parseInteger(input, 1) ?? 'expected a positive integer');
}

function parseInteger(input: string, min: number, max = Number.POSITIVE_INFINITY): number | undefined {
  const value = Number(input);
  return Number.isInteger(value) && value >= min && value <= max ? value : undefined;
}

/** A case-insensitive regular expression. */
export function regexFlag(syntax: string, help: string): Flag<RegExp | undefined> {
  return parsedFlag<RegExp>(syntax, help, (input) => {
    try {
      return new RegExp(input, 'i');
    } catch (error) {
      return `expected a regular expression: ${(error as Error).message}`;
    }
  });
}

/** A flag that can be given several times. `parse` returns an error message for an invalid value. */
export function repeatableFlag<T>(syntax: string, help: string, parse: (input: string) => T | string) {
  return parsedFlag<readonly T[]>(syntax, help, (input, previous = []) => {
    const value = parse(input);
    return typeof value === 'string' ? value : [...previous, value];
  });
}

/** A positive duration, parsed to milliseconds. */
export function durationFlag(syntax: string, help: string): Flag<number | undefined> {
  return parsedFlag<number>(syntax, help, (input) => {
    const ms = parseDuration(input) ?? 0;
    return ms > 0 ? ms : 'expected a duration such as 500ms, 3s or 2m';
  });
}

/** Flags shared by several commands. These are factories so that each command gets its own instances. */
export const commonFlags = {
  json: () => booleanFlag('--json', 'Output JSON'),
  allowOutside: () => booleanFlag('--allow-outside', 'Allow files outside the lab folder (only for labs you trust)'),
  verbose: () =>
    booleanFlag('--verbose', 'Show every check with its details, instead of one line for each step that passes'),
  keep: () => booleanFlag('--keep', 'Leave the lab running afterwards'),
  jobs: (items = 'labs to test') =>
    positiveIntegerFlag('-j, --jobs <n>', `Number of ${items} in parallel (default: based on CPUs and memory)`),
  summary: () =>
    stringFlag(
      '--summary <file>',
      'Append a Markdown summary to this file (default: $GITHUB_STEP_SUMMARY, if set)',
      'file',
    ),
  /** Flags of a command that serves a page. */
  server: () => ({
    port: countFlag('--port <n>', 'Port to listen on (default: any free port)', 65_535),
    open: negatedFlag('--no-open', 'Print the URL without opening a browser'),
  }),
  dpvs: () =>
    stringFlag(
      '--dpvs <dir|image>',
      'Custom DPVS build: its bin folder or a local image (default: $LAB_DPVS, or /opt/dpvs/bin)',
      'folder',
    ),
  timeout: () =>
    durationFlag('--timeout <time>', 'Time to wait for nodes to start (at least 5m for QEMU nodes)').withDefault(
      60_000,
      '60s',
    ),
  clock: () => ({
    clock: choiceFlag(
      '--clock <clock>',
      'Virtual time skips every wait, and is exact on a busy machine; `auto` uses it for each lab that supports it and gains from it (default: real)',
      CLOCK_CHOICES,
    ),
    seed: countFlag('--seed <n>', 'Repeat the run in virtual time that reported this seed', 2 ** 32),
  }),
  /** Flags that select the load balancer. */
  driver: () => ({
    driver: choiceFlag('--driver <driver>', 'Load balancer for directors without `driver:`', DRIVERS),
    dpvsPorts: choiceFlag(
      '--dpvs-ports <ports>',
      'Port type for DPVS directors without `ports:`: packet sockets (af_packet, the default) or virtio NICs in a virtual machine',
      PORT_BACKENDS,
    ),
  }),
  /** Flags that override or supplement the lab file. */
  lab: () => ({
    name: stringFlag('--name <name>', 'Run a copy of the lab under this name'),
    kernel: choiceFlag('--kernel <kernel>', 'Kernel for nodes that need features such as IPVS', KERNEL_CHOICES),
    ...commonFlags.driver(),
    dpvs: commonFlags.dpvs(),
    keepalived: stringFlag(
      '--keepalived <path|version>',
      'Custom keepalived for kernel LVS directors: a binary, a folder with the binary and its libraries, or a version packaged by Debian, such as 2.2.7 (default: $LAB_KEEPALIVED)',
      'file',
    ),
    qemu: stringFlag(
      '--qemu <version|dir>',
      'QEMU guest kernel: 5.10, 6.1 or 6.12 from Debian, or a folder with bzImage and lib/modules; implies --kernel qemu unless --kernel is set (default: $LAB_QEMU, or 6.12)',
      'folder',
    ),
    frr: stringFlag(
      '--frr <dir|version>',
      'Custom FRR for OSPF and BGP nodes: a build or install folder, or a version packaged by Debian, such as 10.3 (default: $LAB_FRR)',
      'folder',
    ),
  }),
};

/** Puts flags under a heading of their own in the help. */
export function groupFlags<F extends Flags>(heading: string, flags: F): F {
  for (const { option } of Object.values(flags)) option.helpGroup(`${heading}:`);
  return flags;
}

/** A positional argument. `T` is the type of its parsed value. */
class Argument<T> {
  readonly syntax: string;
  readonly help: string;
  readonly completes: CompletionSource;
  declare readonly valueType: T;

  constructor(syntax: string, help: string, completes: CompletionSource = 'none') {
    this.syntax = syntax;
    this.help = help;
    this.completes = completes;
  }
}

/** The value of an argument such as `<labs...>`, `<lab>` or `[node]`. */
type ArgumentValue<S> = S extends `${string}...${string}`
  ? readonly string[]
  : S extends `<${string}>`
    ? string
    : string | undefined;

/** A positional argument, in Commander's syntax: `<required>`, `[optional]` or `[several...]`. */
export function positional<S extends string>(syntax: S, help: string, completes?: CompletionSource) {
  return new Argument<ArgumentValue<S>>(syntax, help, completes);
}

/** Arguments shared by several commands. Without one, a command uses the lab in the current folder: see select.ts. */
export const commonArguments = {
  lab: positional(
    '[lab]',
    'Lab name (a folder in labs/), lab file, or name of a running lab (default: ./lab.yaml)',
    'lab or running lab',
  ),
  runningLab: positional('[lab]', 'Name or folder of a running lab (default: that of ./lab.yaml)', 'running lab'),
  labOrFiles: positional(
    '[lab...]',
    'Lab name (a folder in labs/), lab file, or the configuration files of one cluster (default: ./lab.yaml)',
    'lab',
  ),
};

type Flags = Readonly<Record<string, Flag<unknown>>>;
type Arguments = Readonly<Record<string, Argument<unknown>>>;

/** The values of a set of flags. */
export type FlagValues<F extends Flags> = ParsedValues<F>;

/** The values passed to a command. Those that can be undefined become optional properties. */
type ParsedValues<T extends Readonly<Record<string, { readonly valueType: unknown }>>> = {
  readonly [K in keyof T as undefined extends T[K]['valueType'] ? never : K]: T[K]['valueType'];
} & {
  readonly [K in keyof T as undefined extends T[K]['valueType'] ? K : never]?: Exclude<T[K]['valueType'], undefined>;
};

/** A `lab` subcommand. commands.ts has its name and summary. */
export interface CliCommand {
  readonly arguments: Arguments;
  readonly flags: Flags;
  /** Pass all trailing words to the last argument, even those that look like flags. */
  readonly passThrough: boolean;
  /** Help text shown below the flags. */
  readonly notes: readonly string[];
  readonly examples: readonly string[];
  /** Runs the command and returns the exit code. */
  run(args: Readonly<Record<string, unknown>>, options: Readonly<Record<string, unknown>>): Promise<number>;
}

/** Defines a command whose `run` receives typed argument and flag values. */
export function defineCommand<A extends Arguments, F extends Flags>(definition: {
  readonly arguments: A;
  readonly flags: F;
  readonly passThrough?: boolean;
  readonly notes?: readonly string[];
  readonly examples: readonly string[];
  run(args: ParsedValues<A>, options: ParsedValues<F>): Promise<number>;
}): CliCommand {
  // A test verifies that Commander's values match the declared names and types.
  return { passThrough: false, notes: [], ...definition } as unknown as CliCommand;
}
