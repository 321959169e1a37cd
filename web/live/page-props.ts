import type { LiveConnection } from './connection.ts';

/** What a lab's view can have done by the page around it. */
export interface PageActions extends Pick<LiveConnection, 'send'> {
  readonly download: (path: string, name: string) => void;
  readonly openShell: (node: string) => void;
  readonly closeFile: () => void;
}
