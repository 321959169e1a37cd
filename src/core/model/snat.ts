import type { SnatProtocol } from './keywords.ts';
import type { HealthMonitoring } from './service.ts';

/** A director that applies an SNAT rule, and the devices it uses. */
export interface SnatGateway {
  readonly director: string;
  /** The outgoing interface or device. */
  readonly out: string;
  /** The incoming interface or device. Matches any if absent. */
  readonly in?: string;
}

/**
 * Translates outbound traffic from a network to a director's address. If VRRP manages the address, `director` is the
 * preferred master.
 */
export interface SnatRule extends HealthMonitoring, SnatGateway {
  readonly name: string;
  /** Network in CIDR form. */
  readonly from: string;
  /** The source address that the outside sees. */
  readonly to: string;
  /** The addresses that the user's files use in turn with `to`. */
  readonly otherAddresses?: readonly string[];
  /** The directors that take over the rule when VRRP moves the address to them. */
  readonly backups?: readonly SnatGateway[];
  /** Restricts the rule to this destination network (CIDR). */
  readonly destination?: string;
  readonly protocols: readonly SnatProtocol[];
  /** The endpoints for the contract check: a node in `from`, and a node outside. */
  readonly inside: string;
  readonly outside: string;
  /** The ports that the outside node listens on. */
  readonly ports: Readonly<Record<'tcp' | 'udp', number>>;
}

export function listSnatSources({ to, otherAddresses = [] }: SnatRule): readonly string[] {
  return [to, ...otherAddresses];
}

/** The weight of an SNAT address, for drivers that need one (DPVS tutorial, SNAT mode). */
export const SNAT_WEIGHT = 100;

/** Returns the rules that a director applies as master or backup, with that director's devices filled in. */
export function getDirectorSnatRules(rules: readonly SnatRule[], director: string): readonly SnatRule[] {
  return rules.flatMap((rule) => {
    const gateway = [rule, ...(rule.backups ?? [])].find((c) => c.director === director);
    if (!gateway) return [];
    const { in: _, ...baseRule } = rule;
    return [{ ...baseRule, director, out: gateway.out, ...(gateway.in === undefined ? {} : { in: gateway.in }) }];
  });
}
