import { InvalidArgumentError, Option } from 'commander';
import { CLOCK_CHOICES, DRIVERS, KERNEL_CHOICES, PORT_BACKENDS } from '../../core/model/keywords.ts';
import { parseDuration } from '../../core/net/duration.ts';
import { parseShard, type Shard } from '../../report/shards.ts';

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
  readonly required: boolean;
  readonly completes: CompletionSource;
  /** For type inference only; never set at run time. */
  declare readonly valueType: T;

  constructor(
    option: Option,
    {
      required = false,
      completes = 'none',
    }: { readonly required?: boolean; readonly completes?: CompletionSource | undefined } = {},
  ) {
    this.option = option;
    this.required = required;
    this.completes = completes;
  }

  /** Returns the flag with a default value, shown in the help as `label`. */
  withDefault(value: Exclude<T, undefined>, label?: string): Flag<Exclude<T, undefined>> {
    return new Flag(this.option.default(value, label), this);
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
  return new Flag(new Option(syntax, help), { completes });
}

/** A flag with several values, such as `--clients <client...>`. */
export function stringListFlag(
  syntax: string,
  help: string,
  completes?: CompletionSource,
): Flag<readonly string[] | undefined> {
  return new Flag(new Option(syntax, help), { completes });
}

export function requiredFlag(syntax: string, help: string, completes?: CompletionSource): Flag<string> {
  return new Flag(new Option(syntax, help), { required: true, completes });
}

export function choiceFlag<const T extends string>(
  syntax: string,
  help: string,
  choices: readonly T[],
): Flag<T | undefined> {
  return new Flag(new Option(syntax, help).choices(choices));
}

/** An integer from 0 to `max`. */
export function countFlag(syntax: string, help: string, max = Number.POSITIVE_INFINITY): Flag<number | undefined> {
  return new Flag(
    new Option(syntax, help).argParser((input: string) => {
      const n = Number(input);
      if (!Number.isInteger(n) || n < 0 || n > max)
        throw new InvalidArgumentError(
          Number.isFinite(max) ? `expected an integer from 0 to ${max}` : 'expected a non-negative integer',
        );
      return n;
    }),
  );
}

export function positiveIntegerFlag(syntax: string, help: string): Flag<number | undefined> {
  return new Flag(
    new Option(syntax, help).argParser((input: string) => {
      const n = Number(input);
      if (!Number.isInteger(n) || n < 1) throw new InvalidArgumentError('expected a positive integer');
      return n;
    }),
  );
}

/** A case-insensitive regular expression. */
export function regexFlag(syntax: string, help: string): Flag<RegExp | undefined> {
  return new Flag(
    new Option(syntax, help).argParser((input: string) => {
      try {
        return new RegExp(input, 'i');
      } catch (error) {
        throw new InvalidArgumentError(`expected a regular expression: ${(error as Error).message}`);
      }
    }),
  );
}

/** A shard, such as `2/8`. */
export function shardFlag(syntax: string, help: string): Flag<Shard | undefined> {
  return new Flag(
    new Option(syntax, help).argParser((input: string) => {
      const shard = parseShard(input);
      if (!shard) throw new InvalidArgumentError('expected INDEX/TOTAL with INDEX from 1 to TOTAL, such as 1/4');
      return shard;
    }),
  );
}

/** A flag that can be given several times. `parse` returns an error message for an invalid value. */
export function repeatableFlag<T>(
  syntax: string,
  help: string,
  parse: (input: string) => T | string,
): Flag<readonly T[] | undefined> {
  return new Flag(
    new Option(syntax, help).argParser((input: string, previous: readonly T[] | undefined) => {
      const value = parse(input);
      if (typeof value === 'string') throw new InvalidArgumentError(value);
      return [...(previous ?? []), value];
    }),
  );
}

/** A duration, parsed to milliseconds. */
export function durationFlag(syntax: string, help: string): Flag<number | undefined> {
  return new Flag(
    new Option(syntax, help).argParser((input: string) => {
      const ms = parseDuration(input);
      if (ms === undefined || ms <= 0) throw new InvalidArgumentError('expected a duration such as 500ms, 3s or 2m');
      return ms;
    }),
  );
}

/** Flags shared by several commands. These are factories so that each command gets its own instances. */
export const commonFlags = {
  json: () => booleanFlag('--json', 'Output JSON'),
  allowOutside: () => booleanFlag('--allow-outside', 'Allow files outside the lab folder (only for labs you trust)'),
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
export class Argument<T> {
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

/** For example `<lab>`. */
export function requiredArgument(syntax: string, help: string, completes?: CompletionSource): Argument<string> {
  return new Argument(syntax, help, completes);
}

/** For example `[node]`. */
export function optionalArgument(
  syntax: string,
  help: string,
  completes?: CompletionSource,
): Argument<string | undefined> {
  return new Argument(syntax, help, completes);
}

/** For example `<labs...>`. */
export function variadicArgument(
  syntax: string,
  help: string,
  completes?: CompletionSource,
): Argument<readonly string[]> {
  return new Argument(syntax, help, completes);
}

/** Arguments shared by several commands. Without one, a command uses the lab in the current folder: see current-lab.ts. */
export const commonArguments = {
  lab: optionalArgument(
    '[lab]',
    'Lab name (a folder in labs/), lab file, or name of a running lab (default: ./lab.yaml)',
    'lab or running lab',
  ),
  runningLab: optionalArgument('[lab]', 'Name of a running lab (default: that of ./lab.yaml)', 'running lab'),
  labOrFiles: variadicArgument(
    '[lab...]',
    'Lab name (a folder in labs/), lab file, or the configuration files of one cluster (default: ./lab.yaml)',
    'lab',
  ),
};

type Flags = Readonly<Record<string, Flag<unknown>>>;
type Arguments = Readonly<Record<string, Argument<unknown>>>;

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
