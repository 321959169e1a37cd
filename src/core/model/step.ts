import type { Fault } from './fault.ts';
import type { ExpectationKind, FlowOutcome } from './keywords.ts';
import type { Load } from './load.ts';
import type { VirtualService } from './service.ts';

/** A scenario step. `covers` holds the author's labels for what the step demonstrates. */
export type Step = { readonly covers?: readonly string[]; readonly pausesProbe?: true } & (
  | { readonly kind: 'contract'; readonly service: string }
  | { readonly kind: 'snat'; readonly rule: string }
  | { readonly kind: 'vrrp'; readonly instance: string }
  | { readonly kind: 'health'; readonly service: string; readonly stop: string }
  | FaultStep
  | { readonly kind: 'check'; readonly expect: Expectation }
  | ({ readonly kind: 'load'; readonly load: Load; readonly durationMs: number } & Pick<
      FaultStep,
      'service' | 'addressService'
    >)
  | { readonly kind: 'persistence'; readonly service: string }
  | {
      readonly kind: 'arp';
      readonly address: string;
      readonly from: string;
      /** The number of replies to one request. */
      readonly replies: number;
    }
  | {
      readonly kind: 'cut';
      readonly service: string;
      readonly node: string;
      readonly links: readonly string[];
      /** Whether the service must still respond while the links are down. */
      readonly expectsResponse: boolean;
    }
);

/** A fault, with the expectations that apply while it is active and after it is healed. */
export interface FaultStep {
  readonly kind: 'fault';
  readonly fault: Fault;
  /** The service to probe throughout the step, or the address described by `addressService`. */
  readonly service: string;
  /** A pseudo-service for probing a VRRP address directly. The directors respond to it themselves. */
  readonly addressService?: VirtualService;
  /** The clients that probe it. */
  readonly clients: readonly string[];
  readonly outage: AllowedOutage;
  /** Number of connections that each client holds open. */
  readonly flows: number;
  /** Whether all established connections are expected to survive the fault. */
  readonly flow?: FlowOutcome;
  /** Whether clients must still reach the same real servers while the fault is active. */
  readonly expectsSameServer: boolean;
  readonly during: readonly Expectation[];
  readonly healed: readonly Expectation[];
  readonly repeat: number;
  /** Runs from before the fault until the service has recovered. */
  readonly load?: Load;
  /** The build of keepalived that replaces the one that the fault stops. See `LabNode.builds`. */
  readonly upgrade?: string;
}

/**
 * The outage that clients may see: a budget derived from the fault and the lab's timers, an outage that lasts until the
 * fault is healed (for all requests, or `partial` for some), or a maximum in milliseconds.
 */
export type AllowedOutage = 'budget' | 'until-healed' | 'partial' | number;

/** Maximum number of connections that a client holds open (images/node/src/probe/probe.c). */
export const MAX_FLOWS = 256;

/**
 * Where requests come from: a number of client addresses, or one fixed source port for all datagrams. By default, one
 * client uses a new port for each request.
 */
export type RequestSources = number | 'one-port';

/** The properties of each kind of expectation. */
interface ExpectationPropertiesByKind {
  readonly master: { readonly nodes: readonly string[]; readonly instance?: string };
  readonly responds: { readonly service: string; readonly by: readonly string[]; readonly from?: RequestSources };
  readonly unreachable: { readonly service: string };
  readonly weight: { readonly service: string; readonly node: string; readonly weight: number | 'none' };
  readonly run: { readonly run: RunCommand };
  readonly output: { readonly documentedOutput: DocumentedOutput };
}

/** A condition that must become true within `timeoutMs` and stay true for `durationMs`. */
export type Expectation = {
  [K in ExpectationKind]: {
    readonly kind: K;
    readonly timeoutMs: number;
    readonly intervalMs: number;
    readonly durationMs: number;
  } & ExpectationPropertiesByKind[K];
}[ExpectationKind];

/** A command in a node, and its expected result. */
export interface RunCommand {
  readonly node: string;
  readonly command: string;
  readonly title: string;
  readonly exitCode: number;
  /** A regular expression that the output must match. */
  readonly outputPattern?: string;
}

/** A read-only command to run in a node, and the output that a document shows for it. */
export interface DocumentedOutput {
  readonly node: string;
  readonly command: string;
  /** The file that contains the documented output, as written in the lab file. */
  readonly file: string;
  /** The expected lines, normalized. They may appear in any order. */
  readonly lines: readonly string[];
}

/** Returns the VRRP addresses that steps probe, on which directors respond themselves. Each is listed once. */
export function listAddressServices(steps: readonly Step[]): readonly VirtualService[] {
  const services = steps.flatMap((step) => ('addressService' in step && step.addressService) || []);
  return [...new Map(services.map((service) => [service.vip, service])).values()];
}

/** Returns whether any of the steps runs a custom command in the node. */
export function runsCustomCommand(node: { readonly name: string }, steps: readonly Step[]): boolean {
  return steps.some((step) => getExpectations(step).some((e) => e.kind === 'run' && e.run.node === node.name));
}

export function getExpectations(step: Step): readonly Expectation[] {
  if (step.kind === 'check') return [step.expect];
  return step.kind === 'fault' ? [...step.during, ...step.healed] : [];
}
