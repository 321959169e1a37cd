/** How a lab differs from the system that it stands for. Every verdict ends with this. */
export type Caveats = Readonly<Partial<Record<'assumed' | 'replaced' | 'untested', readonly string[] | undefined>>>;

/** The caveats of one kind. */
export interface CaveatList {
  readonly heading: string;
  readonly texts: readonly string[];
}

/** Returns the lists that are not empty, in the order in which they are shown. */
export function listCaveats({ assumed = [], replaced = [], untested = [] }: Caveats): readonly CaveatList[] {
  return [
    { heading: 'Assumed', texts: assumed },
    { heading: 'Replaced by a stand-in', texts: replaced },
    { heading: 'Not tested', texts: untested },
  ].filter(({ texts }) => texts.length > 0);
}
