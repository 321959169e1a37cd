import type { SnatProtocol } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getNodeVrrpInstances, getRealServerName } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { HealthMonitoring, RealServer, VirtualService } from '../../core/model/service.ts';
import type { SnatRule } from '../../core/model/snat.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';

/** The `virtual_server` for one protocol of an SNAT rule. */
export interface SnatServer {
  readonly rule: SnatRule;
  readonly protocol: SnatProtocol;
  /** The lines that select the packets and define the translation. */
  readonly lines: readonly string[];
}

/** The services and SNAT rules that keepalived manages on a director. */
export interface KeepalivedScope {
  readonly services: readonly VirtualService[];
  readonly snat: readonly SnatServer[];
}

/**
 * A command that keepalived runs. Each is stored in a separate file so that its quotes, braces and comments are not
 * parsed as keepalived.conf syntax.
 */
export interface KeepalivedScript {
  readonly path: string;
  readonly command: string;
}

function createScript(name: string, command: string): KeepalivedScript {
  return { path: `/lab/scripts/${name}.sh`, command };
}

/** Returns the script of a command that an instance tracks. */
export function buildTrackScript(instance: VrrpInstance, index: number, command: string): KeepalivedScript {
  return createScript(`track.${instance.name}.${index + 1}`, command);
}

/** Returns the script that runs when a service's quorum is reached or lost. */
export function buildQuorumScript(
  service: VirtualService,
  transition: 'up' | 'down',
  command: string,
): KeepalivedScript {
  return createScript(`quorum.${service.name}.${transition}`, command);
}

/** Builds a real server's health check script, substituting `{address}` and `{port}`. */
export function buildHealthCheckScript(
  service: VirtualService,
  realServer: RealServer,
  command: string,
): KeepalivedScript {
  const expanded = command.replaceAll('{address}', realServer.address).replaceAll('{port}', String(realServer.port));
  return createScript(`check.${service.name}.${getRealServerName(realServer).replace(':', '.')}`, expanded);
}

/** Builds an SNAT rule's health check or quorum script, substituting `{address}` and `{protocol}`. */
export function buildSnatScript(
  { rule, protocol }: SnatServer,
  purpose: 'check' | 'up' | 'down',
  command: string,
): KeepalivedScript {
  const expanded = command.replaceAll('{address}', rule.to).replaceAll('{protocol}', protocol);
  return createScript(`snat.${rule.name}.${protocol}.${purpose}`, expanded);
}

/** Returns every script referenced by a director's generated keepalived.conf. */
export function listKeepalivedScripts(
  lab: Lab,
  node: LabNode,
  { services, snat }: KeepalivedScope,
): readonly KeepalivedScript[] {
  const trackScripts = getNodeVrrpInstances(lab, node).flatMap((v) =>
    v.track.flatMap((t, i) => ('script' in t ? [buildTrackScript(v, i, t.script)] : [])),
  );
  const listQuorumCommands = ({ quorum }: HealthMonitoring) =>
    (['up', 'down'] as const).flatMap((key) => (quorum?.[key] === undefined ? [] : { key, command: quorum[key] }));
  const serviceScripts = services.flatMap((s) => {
    const { probe } = s.health ?? {};
    return [
      ...listQuorumCommands(s).map(({ key, command }) => buildQuorumScript(s, key, command)),
      ...(probe?.kind === 'misc' ? s.realServers.map((r) => buildHealthCheckScript(s, r, probe.script)) : []),
    ];
  });
  const snatScripts = snat.flatMap((server) => {
    const { probe } = server.rule.health ?? {};
    return [
      ...(probe?.kind === 'misc' ? [buildSnatScript(server, 'check', probe.script)] : []),
      ...listQuorumCommands(server.rule).map(({ key, command }) => buildSnatScript(server, key, command)),
    ];
  });
  return [...trackScripts, ...serviceScripts, ...snatScripts];
}
