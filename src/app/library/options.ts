import type { Readable } from 'node:stream';
import type { Event } from '../../core/events.ts';
import type { ClockChoice, DriverName, KernelChoice, PortBackend } from '../../core/model/keywords.ts';
import type { Report } from '../../verify/results/history.ts';
import type { Distribution } from '../../verify/results/statistics.ts';

/** Options for `Lab.up`. The defaults match the command line. */
export interface UpOptions {
  /** Run a copy of the lab under this name. */
  readonly name?: string;
  /** Kernel for nodes that do not specify one. */
  readonly kernel?: KernelChoice;
  /** Load balancer for directors that do not specify one. */
  readonly driver?: DriverName;
  /** Port type for DPVS directors that do not specify one. */
  readonly dpvsPorts?: PortBackend;
  /** Folder or image with a custom DPVS build. */
  readonly dpvs?: string;
  /** Version or custom build of keepalived, for kernel LVS directors. */
  readonly keepalived?: string;
  /** Version of HAProxy, such as `2.6`. */
  readonly haproxy?: string;
  /** Version of nginx, such as `1.22`. */
  readonly nginx?: string;
  /** Kernel for nodes with `kernel: qemu`: a Debian kernel version, or a folder with bzImage and lib/modules. */
  readonly qemu?: string;
  /** Version of FRR or folder with a custom build, for OSPF and BGP nodes. */
  readonly frr?: string;
  /** Allow files outside the lab folder. Use only with labs you trust. */
  readonly allowOutside?: boolean;
  /**
   * Maps real server or client names to the IDs of running containers that replace them. Each container gets the node's
   * interfaces, addresses and routes, and keeps running its own programs.
   */
  readonly containers?: Readonly<Record<string, string>>;
  /** Extra labels for the lab's containers, so that other tools can find and remove them. */
  readonly labels?: Readonly<Record<string, string>>;
  /** Aborts the current operation and undoes its changes. */
  readonly signal?: AbortSignal;
  /** Called for every event, including those during startup. */
  readonly onEvent?: (event: Event) => void;
  /** Node startup timeout in milliseconds. Defaults to 60,000. */
  readonly startTimeoutMs?: number;
}

/** Options for the static methods `Lab.test` and `Lab.outage`, whose lab exists only for that run. */
export interface RunOptions extends UpOptions {
  /** Overrides the lab file. Defaults to `auto`. */
  readonly clock?: ClockChoice;
  /** Repeats the run in virtual time whose report has this seed. */
  readonly seed?: number;
}

/** Options for `Lab.test`. */
export interface TestOptions {
  /** Folder for the report, captures, logs and tables. Defaults to a temporary folder. */
  readonly report?: string;
  /** Stop after the first step with a failed check. */
  readonly bail?: boolean;
  /** Which packets the report keeps: by default those that explain its results, or `all`, which a replay needs. */
  readonly evidence?: 'sample' | 'all';
}

/** Options for `Lab.capture`. */
export interface CaptureOptions {
  /** A pcap-filter(7) expression, such as `['tcp', 'port', '80']`. */
  readonly filter?: readonly string[];
  /** Stop after this many packets. */
  readonly count?: number;
}

/** A running capture. */
export interface Capture extends AsyncDisposable {
  /** The captured packets in pcap format, including the file header. */
  readonly pcap: Readable;
  /** Stops capturing. `pcap` ends after the last packet. */
  stop(): Promise<void>;
}

/** Options for `Lab.outage`. */
export interface OutageOptions extends TestOptions {
  /** The fault, such as `kill:lb1`. */
  readonly fault: string;
  /** Number of times to inject and heal it. Defaults to 1. */
  readonly runs?: number;
  /** Number of connections to keep open. Defaults to 1. */
  readonly flows?: number;
  /** The service to probe. Defaults to the lab's first service. */
  readonly service?: string;
  /** The clients that send probes. Defaults to the service's first client. */
  readonly clients?: readonly string[];
}

/** The measured impact of a fault on clients. */
export interface OutageResult {
  /**
   * The distribution of each metric (such as `outage` or `first advert`) across runs, in milliseconds or percent of
   * open connections.
   */
  readonly metrics: Readonly<Record<string, Distribution>>;
  /** The maximum expected outage in milliseconds, if there is a limit. */
  readonly budgetMs: number | undefined;
  /** The measurement uncertainty in milliseconds. */
  readonly uncertaintyMs: number;
  readonly report: Report;
}

/** The result of `Lab.exec`. */
export interface ExecResult {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}
