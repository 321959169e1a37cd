import type { LabFileContent } from './lab.ts';

type RawEntry = NonNullable<LabFileContent['services']>[string];

/** A service with a forwarding mode. */
export type RawService = RawEntry & { [Key in 'mode' | 'reals']: NonNullable<RawEntry[Key]> };
export type RawRealServer = RawService['reals'][string];

/** A lab file whose `services` are only those with a forwarding mode. */
export type RawLab = Omit<LabFileContent, 'services'> & {
  readonly services?: Record<string, RawService>;
  readonly blackBoxServices: Record<string, RawEntry>;
};

/** Separates the services that have a mode and real servers from the others. */
export function splitServices({ services, ...lab }: LabFileContent): RawLab {
  const entries = Object.entries(services ?? {});
  const virtual = entries.filter((entry): entry is [string, RawService] => !!entry[1].mode && !!entry[1].reals);
  const toRecord = <T>(list: readonly [string, T][]): Record<string, T> =>
    Object.assign(Object.create(null), Object.fromEntries(list));
  return {
    ...lab,
    ...(services && { services: toRecord(virtual) }),
    blackBoxServices: toRecord(entries.filter(([, { mode, reals }]) => !mode || !reals)),
  };
}
