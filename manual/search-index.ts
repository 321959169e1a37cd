import type { Options } from 'minisearch';

/** A page's entry in the search index. */
export interface SearchDocument {
  /** The page's name. */
  readonly id: string;
  readonly title: string;
  readonly part: string;
  readonly text: string;
}

/** The index must be built and loaded with the same options. */
export const SEARCH_OPTIONS: Options<SearchDocument> = {
  fields: ['title', 'part', 'text'],
  storeFields: ['title', 'part'],
  searchOptions: { boost: { title: 5, part: 2 }, prefix: true, fuzzy: 0.15 },
};
