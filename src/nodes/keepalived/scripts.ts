import type { Lab } from '../../core/model/lab.ts';
import { getNodeVrrpInstances } from '../../core/model/lookup.ts';
import type { LabNode } from '../../core/model/node.ts';
import type { RealServer, VirtualService } from '../../core/model/service.ts';
import type { VrrpInstance } from '../../core/model/vrrp.ts';
import type { KeepalivedScope, SnatServer } from './scope.ts';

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
  return createScript(`check.${service.name}.${realServer.node}`, expanded);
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
  const serviceScripts = services.flatMap((s) => {
    const { probe } = s.health ?? {};
    return [
      ...(['up', 'down'] as const).flatMap((transition) => {
        const command = s.quorum?.[transition];
        return command === undefined ? [] : [buildQuorumScript(s, transition, command)];
      }),
      ...(probe?.kind === 'misc'
        ? s.realServers.map((realServer) => buildHealthCheckScript(s, realServer, probe.script))
        : []),
    ];
  });
  const snatScripts = snat.flatMap((server) => {
    const { health, quorum } = server.rule;
    return [
      ...(health?.probe.kind === 'misc' ? [buildSnatScript(server, 'check', health.probe.script)] : []),
      ...(quorum?.up === undefined ? [] : [buildSnatScript(server, 'up', quorum.up)]),
      ...(quorum?.down === undefined ? [] : [buildSnatScript(server, 'down', quorum.down)]),
    ];
  });
  return [...trackScripts, ...serviceScripts, ...snatScripts];
}
