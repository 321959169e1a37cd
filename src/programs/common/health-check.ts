import type { Page, Speech } from '../../core/model/node.ts';

/** What a stand-in must do to pass a proxy's health check. Without a `port`, an item applies to the server's check port. */
export interface CheckResponses {
  /** The pages that differ from the default one. */
  readonly pages: readonly (Pick<Page, 'path' | 'status' | 'port' | 'host' | 'headers'> & { readonly text: string })[];
  /** The ports to which the check connects, and what it expects there besides pages. */
  readonly checkPorts?: readonly (Speech & { readonly port?: number | undefined })[];
  /** Why no stand-in can pass it. */
  readonly obstacle?: string | undefined;
}
