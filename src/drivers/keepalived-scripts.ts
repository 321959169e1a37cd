import type { Lab } from '../model/lab.ts';
import { instancesOf } from '../model/lookup.ts';
import type { LabNode } from '../model/node.ts';
import type { RealServer, Service } from '../model/service.ts';
import type { VrrpInstance } from '../model/vrrp.ts';
import type { KeepalivedScope, SnatServer } from './keepalived-kept.ts';

/**
 * A command that keepalived runs. Each is stored in a separate file so that its quotes, braces and comments are not
 * parsed as keepalived.conf syntax.
 */
export interface KeepalivedScript {
  readonly path: string;
  readonly command: string;
}

function script(name: string, command: string): KeepalivedScript {
  return { path: `/lab/scripts/${name}.sh`, command };
}

/** Returns the script of a command that an instance tracks. */
export function trackScript(instance: VrrpInstance, index: number, command: string): KeepalivedScript {
  return script(`track.${instance.name}.${index + 1}`, command);
}

/** Returns the script that runs when a service's quorum is reached or lost. */
export function quorumScript(service: Service, when: 'up' | 'down', command: string): KeepalivedScript {
  return script(`quorum.${service.name}.${when}`, command);
}

/** Builds a real server's health check script, substituting `{address}` and `{port}`. */
export function checkScript(service: Service, real: RealServer, command: string): KeepalivedScript {
  const aimed = command.replaceAll('{address}', real.address).replaceAll('{port}', String(real.port));
  return script(`check.${service.name}.${real.node}`, aimed);
}

/** Builds an SNAT rule's health check or quorum script, substituting `{address}` and `{protocol}`. */
export function snatScript(
  { rule, protocol }: SnatServer,
  purpose: 'check' | 'up' | 'down',
  command: string,
): KeepalivedScript {
  const aimed = command.replaceAll('{address}', rule.to).replaceAll('{protocol}', protocol);
  return script(`snat.${rule.name}.${protocol}.${purpose}`, aimed);
}

/** Returns every script referenced by a director's generated keepalived.conf. */
export function scriptsOf(lab: Lab, node: LabNode, { services, snat }: KeepalivedScope): readonly KeepalivedScript[] {
  const tracked = instancesOf(lab, node).flatMap((v) =>
    v.track.flatMap((t, i) => ('script' in t ? [trackScript(v, i, t.script)] : [])),
  );
  const balanced = services.flatMap((s) => {
    const { probe } = s.health ?? {};
    return [
      ...(['up', 'down'] as const).flatMap((when) => {
        const command = s.quorum?.[when];
        return command === undefined ? [] : [quorumScript(s, when, command)];
      }),
      ...(probe?.kind === 'misc' ? s.reals.map((real) => checkScript(s, real, probe.script)) : []),
    ];
  });
  const translated = snat.flatMap((server) => {
    const { health, quorum } = server.rule;
    return [
      ...(health?.probe.kind === 'misc' ? [snatScript(server, 'check', health.probe.script)] : []),
      ...(quorum?.up === undefined ? [] : [snatScript(server, 'up', quorum.up)]),
      ...(quorum?.down === undefined ? [] : [snatScript(server, 'down', quorum.down)]),
    ];
  });
  return [...tracked, ...balanced, ...translated];
}
