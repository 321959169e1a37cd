import { InvalidArgumentError, Option } from 'commander';
import { CLOCK_CHOICES, DRIVERS, EVIDENCE_CHOICES, KERNEL_CHOICES, PORT_BACKENDS } from '../../core/model/keywords.ts';
import { DEFAULT_BOOT_TIMEOUT_MS } from '../../core/model/node.ts';
import { parseDuration } from '../../core/net/duration.ts';
import { getBuildVariable } from '../../nodes/images/custom-build.ts';
import { describeBuildValues } from '../../programs/builds.ts';
import { mapBuilds } from '../../programs/index.ts';
import type { ProgramBuilds } from '../../programs/program.ts';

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

/** A command-line flag. `T` is the type of its parsed value. Each method returns the flag with a new type. */
export class Flag<T> {
  readonly option: Option;
  readonly completes: CompletionSource;
  /** For type inference only; never set at run time. */
  declare readonly valueType: T;

  constructor(option: Option, completes: CompletionSource = 'none') {
    this.option = option;
    this.completes = completes;
  }

  /** Sets a default value, shown in the help as `label`. */
  withDefault(value: Exclude<T, undefined>, label?: string): Flag<Exclude<T, undefined>> {
    return new Flag(this.option.default(value, label), this.completes);
  }

  required(): Flag<Exclude<T, undefined>> {
    return new Flag(this.option.makeOptionMandatory(), this.completes);
  }

  choices<const C extends string>(choices: readonly C[]): Flag<C | undefined> {
    return new Flag(this.option.choices(choices));
  }

  /** Converts the value. `parse` returns an error message for an invalid one. */
  parsed<V>(parse: (input: string, previous: V | undefined) => V | string): Flag<V | undefined> {
    const parseOrThrow = (input: string, previous: V | undefined) => {
      const value = parse(input, previous);
      if (typeof value === 'string') throw new InvalidArgumentError(value);
      return value;
    };
    return new Flag(this.option.argParser(parseOrThrow));
  }

  /** Like `parsed`, for a flag that can be given several times. */
  repeatable<V>(parse: (input: string) => V | string): Flag<readonly V[] | undefined> {
    return this.parsed<readonly V[]>((input, previous = []) => {
      const value = parse(input);
      return typeof value === 'string' ? value : [...previous, value];
    });
  }

  /** An integer from 0 to `max`. */
  count(max = Number.POSITIVE_INFINITY): Flag<number | undefined> {
    const problem = Number.isFinite(max) ? `expected an integer from 0 to ${max}` : 'expected a non-negative integer';
    return this.parsed<number>((input) => parseInteger(input, 0, max) ?? problem);
  }

  positiveInteger(): Flag<number | undefined> {
    return this.parsed<number>((input) => parseInteger(input, 1) ?? 'expected a positive integer');
  }

  /** A positive duration, parsed to milliseconds. */
  duration(): Flag<number | undefined> {
    return this.parsed<number>((input) => {
      const ms = parseDuration(input) ?? 0;
      return ms > 0 ? ms : 'expected a duration such as 500ms, 3s or 2m';
    });
  }
}

function parseInteger(input: string, min: number, max = Number.POSITIVE_INFINITY): number | undefined {
  const value = Number(input);
  return Number.isInteger(value) && value >= min && value <= max ? value : undefined;
}

/** The value of a flag such as `--report <dir>`, `--clients <client...>`, `--json` or `--no-wait` (true unless present). */
type FlagValue<S> = S extends `${string} ${infer Placeholder extends `${string}>`}`
  ? (Placeholder extends `${string}...>` ? readonly string[] : string) | undefined
  : S extends `${string}]`
    ? string | true | undefined
    : boolean | (S extends `--no-${string}` ? never : undefined);

/** A flag, in Commander's syntax. */
export function flag<S extends string>(syntax: S, help: string, completes?: CompletionSource): Flag<FlagValue<S>> {
  return new Flag(new Option(syntax, help), completes);
}

function createBuildFlag(builds: ProgramBuilds): Flag<string | undefined> {
  const { name, title, nodes, bundled, custom } = builds;
  const help = `The ${title} of ${nodes}: ${describeBuildValues(builds)} (default: $${getBuildVariable(name)}, or ${bundled})`;
  if (!custom) return flag(`--${name} <version>`, help);
  return flag(`--${name} <path|version>`, help, custom.kind === 'folder' ? 'folder' : 'file');
}

/** Flags shared by several commands. These are factories so that each command gets its own instances. */
export const commonFlags = {
  json: () => flag('--json', 'Output JSON'),
  allowOutside: () => flag('--allow-outside', 'Allow files outside the lab folder (only for labs you trust)'),
  args: () => flag('--args <words>', 'Arguments for a script of ipvsadm and dpip commands, such as "-s all"'),
  verbose: () => flag('--verbose', 'Show every check, and list what was assumed, replaced by a stand-in or not tested'),
  force: () => flag('--force', 'Discard unsaved work in blank nodes'),
  evidence: () =>
    flag(
      '--evidence <amount>',
      'Keep the packets that explain the results (sample, the default), or all, which `lab report replay` needs',
    ).choices(EVIDENCE_CHOICES),
  keep: () => flag('--keep', 'Leave the lab running afterwards'),
  jobs: (items = 'labs to test') =>
    flag(
      '-j, --jobs <n>',
      `Number of ${items} in parallel (default: $LAB_JOBS, or based on CPUs and memory)`,
    ).positiveInteger(),
  summary: () =>
    flag('--summary <file>', 'Append a Markdown summary to this file (default: $GITHUB_STEP_SUMMARY, if set)', 'file'),
  /** Flags of a command that serves a page. */
  server: () => ({
    port: flag('--port <n>', 'Port to listen on (default: any free port)').count(65_535),
    open: flag('--no-open', 'Print the URL without opening a browser'),
  }),
  dpvs: () =>
    flag(
      '--dpvs <dir|image>',
      'Custom DPVS build: its bin folder or a local image (default: $LAB_DPVS, or /opt/dpvs/bin)',
      'folder',
    ),
  timeout: () =>
    flag('--timeout <time>', 'Time to wait for each node to start (at least 5m for QEMU nodes)')
      .duration()
      .withDefault(DEFAULT_BOOT_TIMEOUT_MS, '60s'),
  clock: () => ({
    clock: flag(
      '--clock <clock>',
      'Virtual time skips every wait, and is exact on a busy machine; `auto` chooses for each lab (default: auto)',
    ).choices(CLOCK_CHOICES),
    seed: flag('--seed <n>', 'Repeat the run in virtual time that reported this seed').count(2 ** 32),
  }),
  /** Flags that select the load balancer. */
  driver: () => ({
    driver: flag('--driver <driver>', 'Load balancer for directors without `driver:`').choices(DRIVERS),
    dpvsPorts: flag(
      '--dpvs-ports <ports>',
      'Port type for DPVS directors without `ports:`: packet sockets (af_packet, the default) or virtio NICs in a virtual machine',
    ).choices(PORT_BACKENDS),
  }),
  /** Flags that override or supplement the lab file. */
  lab: () => ({
    name: flag('--name <name>', 'Run a copy of the lab under this name'),
    kernel: flag('--kernel <kernel>', 'Kernel for nodes that need features such as IPVS').choices(KERNEL_CHOICES),
    ...commonFlags.driver(),
    dpvs: commonFlags.dpvs(),
    qemu: flag(
      '--qemu <version|dir>',
      'QEMU guest kernel: 5.10, 6.1 or 6.12 from Debian, or a folder with bzImage and lib/modules; implies --kernel qemu unless --kernel is set (default: $LAB_QEMU, or 6.12)',
      'folder',
    ),
    ...mapBuilds(createBuildFlag),
  }),
};

/** Puts flags under a heading of their own in the help. */
export function groupFlags<F extends Flags>(heading: string, flags: F): F {
  for (const { option } of Object.values(flags)) option.helpGroup(`${heading}:`);
  return flags;
}

/** A positional argument. `T` is the type of its parsed value. */
interface Argument<T> {
  readonly syntax: string;
  readonly help: string;
  readonly completes: CompletionSource;
  /** For type inference only; never set at run time. */
  readonly valueType: T;
}

/** The value of an argument such as `<labs...>`, `<lab>` or `[node]`. */
type ArgumentValue<S> = S extends `${string}...${string}`
  ? readonly string[]
  : S extends `<${string}>`
    ? string
    : string | undefined;

/** A positional argument, in Commander's syntax: `<required>`, `[optional]` or `[several...]`. */
export function positional<S extends string>(syntax: S, help: string, completes: CompletionSource = 'none') {
  const argument: Omit<Argument<unknown>, 'valueType'> = { syntax, help, completes };
  return argument as Argument<ArgumentValue<S>>;
}

/** Arguments shared by several commands. Without one, a command uses the lab in the current folder: see select.ts. */
export const commonArguments = {
  lab: positional(
    '[lab]',
    'Lab name (a folder in labs/), lab file, or name of a running lab (default: ./lab.yaml)',
    'lab or running lab',
  ),
  requiredRunningLab: positional('<lab>', 'Name of a running lab', 'running lab'),
  runningLab: positional('[lab]', 'Name or folder of a running lab (default: that of ./lab.yaml)', 'running lab'),
};

type Flags = Readonly<Record<string, Flag<unknown>>>;
type Arguments = Readonly<Record<string, Argument<unknown>>>;

/** The values passed to a command. Those that can be undefined become optional properties. */
export type ParsedValues<T extends Readonly<Record<string, { readonly valueType: unknown }>>> = {
  readonly [K in keyof T as undefined extends T[K]['valueType'] ? never : K]: T[K]['valueType'];
} & {
  readonly [K in keyof T as undefined extends T[K]['valueType'] ? K : never]?: Exclude<T[K]['valueType'], undefined>;
};

interface CommandDefinition<A extends Arguments, F extends Flags> {
  readonly arguments?: A;
  readonly flags?: F;
  /** The flags that `--help` lists, if not all. `--help-all` lists every one. */
  readonly shortHelpFlags?: readonly (keyof F & string)[];
  /** Pass all trailing words to the last argument, even those that look like flags. */
  readonly passThrough?: boolean;
  /** Help text shown below the flags. */
  readonly notes?: readonly string[];
  /** Follows the message of a usage error. */
  readonly usageHint?: string;
  readonly examples: readonly string[];
  /** Runs the command and returns the exit code. A command that fails only by throwing returns nothing. */
  run(args: ParsedValues<A>, options: ParsedValues<F>): Promise<number> | Promise<void>;
}

/** A `lab` subcommand. commands.ts has its name and summary. */
export type CliCommand = Required<CommandDefinition<Arguments, Flags>>;

/** Defines a command whose `run` receives typed argument and flag values. */
export function defineCommand<A extends Arguments, F extends Flags>(definition: CommandDefinition<A, F>): CliCommand {
  // A test verifies that Commander's values match the declared names and types.
  return {
    arguments: {},
    flags: {},
    shortHelpFlags: [],
    passThrough: false,
    notes: [],
    usageHint: '',
    ...definition,
  } as unknown as CliCommand;
}
