import type { LiveConnection } from './connection.ts';

/** Actions that the page provides to a lab view. */
export interface PageActions extends Pick<LiveConnection, 'send'> {
  readonly download: (path: string, name: string) => void;
  readonly openShell: (node: string) => void;
  readonly closeFile: () => void;
}
