import { type GeneratedLine, type ImportExclusions, type ImportInput, keyOf, serviceWords } from './given.ts';
import { failingCheck } from './health.ts';
import { duplicates } from './omissions.ts';
import { isLocalAlone, isUnconfigured } from './parties.ts';
import { tunnelOf } from './tunnels.ts';

/** Finds the instances and services that cannot be imported at all, with the reason for each. */
export function firstDropped(given: ImportInput): ImportExclusions {
  const dropped = new Map<string, { place: GeneratedLine['place']; text: string }>();
  for (const { name, instance } of given.shared) {
    const why =
      instance.beyond ??
      (instance.vips.length === 0 ? { place: instance.place, text: 'it has no virtual addresses' } : undefined);
    if (why)
      dropped.set(keyOf({ kind: 'instance', name }), {
        place: why.place,
        text: `instance "${instance.name}" was not imported: ${why.text}`,
      });
  }
  const lost = given.shared.filter((s) => dropped.has(keyOf({ kind: 'instance', name: s.name })));
  const directors = given.parties.filter((p) => !isUnconfigured(p, given.parties)).map((p) => p.director);
  for (const { name, virtual } of given.services) {
    const mover = lost.find((s) => s.instance.vips.some((v) => v.address.text === virtual.vip.text));
    const [odd] = [...virtual.unsupported, ...duplicates(virtual)];
    const why =
      virtual.beyond ??
      (odd && { place: odd.at.place, text: odd.text }) ??
      (isLocalAlone(directors, virtual)
        ? {
            place: virtual.place,
            text: 'each director forwards it to a different single server, probably itself, but a lab requires the same real servers on all directors',
          }
        : undefined) ??
      failingCheck(virtual, given.programs) ??
      (mover && {
        place: virtual.place,
        text: `its VIP belongs to instance "${mover.instance.name}", which was not imported`,
      }) ??
      (tunnelOf(virtual) === 'unknown'
        ? {
            place: virtual.place,
            text: 'a lab file supports one tunnel type per service: ipip, gre, or gue on port 6080',
          }
        : undefined);
    if (why)
      dropped.set(keyOf({ kind: 'service', name }), {
        place: why.place,
        text: `${serviceWords(virtual)} was not imported: ${why.text}`,
      });
  }
  return dropped;
}
