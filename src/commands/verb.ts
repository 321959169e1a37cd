import { InvalidArgumentError, Option } from 'commander';
import { DRIVERS, KERNEL_CHOICES, PORTS } from '../model/words.ts';
import { parseDuration } from '../net/duration.ts';
import { parseShard, type Shard } from '../report/shards.ts';

/** What shell completion offers for an argument or flag value. */
export type CompletionSource =
  | 'lab'
  | 'running lab'
  | 'lab or running lab'
  | 'node'
  | 'place'
  | 'fault'
  | 'service'
  | 'client'
  | 'command'
  | 'file'
  | 'folder'
  | 'nothing';

/** A command-line flag. `T` is the type of its parsed value. */
export class Flag<T> {
  readonly option: Option;
  readonly required: boolean;
  readonly completes: CompletionSource;
  /** For type inference only; never set at run time. */
  declare readonly gives: T;

  constructor(
    option: Option,
    {
      required = false,
      completes = 'nothing',
    }: { readonly required?: boolean; readonly completes?: CompletionSource | undefined } = {},
  ) {
    this.option = option;
    this.required = required;
    this.completes = completes;
  }

  /** Returns the flag with a default value, shown in the help as `label`. */
  standard(value: Exclude<T, undefined>, words?: string): Flag<Exclude<T, undefined>> {
    return new Flag(this.option.default(value, words), this);
  }
}

/** A switch, such as `--json`. */
export function given(form: string, help: string): Flag<boolean | undefined> {
  return new Flag(new Option(form, help));
}

/** `--no-wait`: true unless it is present. */
export function unless(form: string, help: string): Flag<boolean> {
  return new Flag(new Option(form, help));
}

/** A flag with one value, such as `--report <dir>`. */
export function text(form: string, help: string, completes?: CompletionSource): Flag<string | undefined> {
  return new Flag(new Option(form, help), { completes });
}

/** A flag with several values, such as `--clients <client...>`. */
export function texts(form: string, help: string, completes?: CompletionSource): Flag<readonly string[] | undefined> {
  return new Flag(new Option(form, help), { completes });
}

export function required(form: string, help: string, completes?: CompletionSource): Flag<string> {
  return new Flag(new Option(form, help), { required: true, completes });
}

export function choice<const T extends string>(form: string, help: string, words: readonly T[]): Flag<T | undefined> {
  return new Flag(new Option(form, help).choices(words));
}

/** An integer from 0 to `max`. */
export function count(form: string, help: string, most = Number.POSITIVE_INFINITY): Flag<number | undefined> {
  return new Flag(
    new Option(form, help).argParser((written: string) => {
      const n = Number(written);
      if (!Number.isInteger(n) || n < 0 || n > most)
        throw new InvalidArgumentError(
          Number.isFinite(most) ? `expected an integer from 0 to ${most}` : 'expected a non-negative integer',
        );
      return n;
    }),
  );
}

export function positive(form: string, help: string): Flag<number | undefined> {
  return new Flag(
    new Option(form, help).argParser((written: string) => {
      const n = Number(written);
      if (!Number.isInteger(n) || n < 1) throw new InvalidArgumentError('expected a positive integer');
      return n;
    }),
  );
}

/** A case-insensitive regular expression. */
export function pattern(form: string, help: string): Flag<RegExp | undefined> {
  return new Flag(
    new Option(form, help).argParser((written: string) => {
      try {
        return new RegExp(written, 'i');
      } catch (error) {
        throw new InvalidArgumentError(`expected a regular expression: ${(error as Error).message}`);
      }
    }),
  );
}

/** A shard, such as `2/8`. */
export function part(form: string, help: string): Flag<Shard | undefined> {
  return new Flag(
    new Option(form, help).argParser((written: string) => {
      const shard = parseShard(written);
      if (!shard) throw new InvalidArgumentError('expected INDEX/TOTAL with INDEX from 1 to TOTAL, such as 1/4');
      return shard;
    }),
  );
}

/** A flag that can be given several times. `parse` returns an error message for an invalid value. */
export function repeated<T>(
  form: string,
  help: string,
  read: (written: string) => T | string,
): Flag<readonly T[] | undefined> {
  return new Flag(
    new Option(form, help).argParser((written: string, before: readonly T[] | undefined) => {
      const value = read(written);
      if (typeof value === 'string') throw new InvalidArgumentError(value);
      return [...(before ?? []), value];
    }),
  );
}

/** A duration, parsed to milliseconds. */
function duration(form: string, help: string): Flag<number | undefined> {
  return new Flag(
    new Option(form, help).argParser((written: string) => {
      const ms = parseDuration(written);
      if (ms === undefined || ms <= 0) throw new InvalidArgumentError('expected a duration such as 500ms, 3s or 2m');
      return ms;
    }),
  );
}

/** Flags shared by several commands. These are factories so that each command gets its own instances. */
export const common = {
  json: () => given('--json', 'Output JSON'),
  allowOutside: () => given('--allow-outside', 'Allow files outside the lab folder (only for labs you trust)'),
  dpvs: () =>
    text(
      '--dpvs <dir|image>',
      'Custom DPVS build: its bin folder or a local image (default: $LAB_DPVS, or /opt/dpvs/bin)',
      'folder',
    ),
  timeout: () =>
    duration('--timeout <time>', 'Time to wait for nodes to start (at least 5m for QEMU nodes)').standard(
      60_000,
      '60s',
    ),
  /** Flags that override or supplement the lab file. */
  lab: () => ({
    name: text('--name <name>', 'Run a copy of the lab under this name'),
    kernel: choice('--kernel <kernel>', 'Kernel for nodes that need their own', KERNEL_CHOICES),
    driver: choice('--driver <driver>', 'Load balancer for directors without `driver:`', DRIVERS),
    dpvs: common.dpvs(),
    dpvsPorts: choice(
      '--dpvs-ports <ports>',
      'Port type for DPVS directors without `ports:`: packet sockets (af_packet, the default) or virtio NICs in a virtual machine',
      PORTS,
    ),
    keepalived: text(
      '--keepalived <path|version>',
      'Custom keepalived for kernel LVS directors: a binary, a folder with the binary and its libraries, or a version packaged by Debian, such as 2.2.7 (default: $LAB_KEEPALIVED)',
      'file',
    ),
    qemu: text(
      '--qemu <version|dir>',
      'QEMU guest kernel: 5.10, 6.1 or 6.12 from Debian, or a folder with bzImage and lib/modules; implies --kernel qemu unless --kernel is set (default: $LAB_QEMU, or 6.12)',
      'folder',
    ),
    frr: text(
      '--frr <dir|version>',
      'Custom FRR for OSPF and BGP nodes: a build or install folder, or a version packaged by Debian, such as 10.3 (default: $LAB_FRR)',
      'folder',
    ),
  }),
};

/** A positional argument. `T` is the type of its parsed value. */
export class Argument<T> {
  readonly form: string;
  readonly help: string;
  readonly completes: CompletionSource;
  declare readonly gives: T;

  constructor(form: string, help: string, completes: CompletionSource = 'nothing') {
    this.form = form;
    this.help = help;
    this.completes = completes;
  }
}

/** For example `<lab>`. */
export function one(form: string, help: string, completes?: CompletionSource): Argument<string> {
  return new Argument(form, help, completes);
}

/** For example `[node]`. */
export function maybe(form: string, help: string, completes?: CompletionSource): Argument<string | undefined> {
  return new Argument(form, help, completes);
}

/** For example `<labs...>`. */
export function several(form: string, help: string, completes?: CompletionSource): Argument<readonly string[]> {
  return new Argument(form, help, completes);
}

type Flags = Readonly<Record<string, Flag<unknown>>>;
type Arguments = Readonly<Record<string, Argument<unknown>>>;

/** The values passed to a command. Those that can be undefined become optional properties. */
type ParsedValues<T extends Readonly<Record<string, { readonly gives: unknown }>>> = {
  readonly [K in keyof T as undefined extends T[K]['gives'] ? never : K]: T[K]['gives'];
} & { readonly [K in keyof T as undefined extends T[K]['gives'] ? K : never]?: Exclude<T[K]['gives'], undefined> };

/** A `lab` subcommand. */
export interface CliCommand {
  readonly name: string;
  readonly summary: string;
  readonly arguments: Arguments;
  readonly flags: Flags;
  /** Pass all trailing words to the last argument, even those that look like flags. */
  readonly passThrough: boolean;
  /** Help text shown below the flags. */
  readonly notes: readonly string[];
  readonly examples: readonly string[];
  /**
   * Runs the command and returns the exit code. Implementations are imported lazily, so that `--help` does not load the
   * engine client.
   */
  run(args: Readonly<Record<string, unknown>>, options: Readonly<Record<string, unknown>>): Promise<number>;
}

/** Defines a command whose `run` receives typed argument and flag values. */
export function verb<A extends Arguments, F extends Flags>(declared: {
  readonly name: string;
  readonly summary: string;
  readonly arguments: A;
  readonly flags: F;
  readonly passThrough?: boolean;
  readonly notes?: readonly string[];
  readonly examples: readonly string[];
  run(args: ParsedValues<A>, options: ParsedValues<F>): Promise<number>;
}): CliCommand {
  // A test verifies that Commander's values match the declared names and types.
  return { passThrough: false, notes: [], ...declared } as unknown as CliCommand;
}
