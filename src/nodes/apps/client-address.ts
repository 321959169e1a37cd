import { type AppDefinition, buildBuiltInServerConfig } from './app.ts';
import { defineBuiltInHttpApp, echoApp } from './servers.ts';

/**
 * An HTTP server that reads the original client address from the TOA option, without a kernel module, and reports it
 * next to the peer address. Without TOA it reports `none`. Responses otherwise match `httpApp`.
 */
export const toaApp = defineBuiltInHttpApp('toa', 'TOA', 'http');

const PROGRAM = 'uoa';

/** The UDP counterpart of `toaApp`: the echo server with UOA support. Its ports count towards the TOA limit. */
export const uoaApp: AppDefinition & { readonly program: string } = {
  ...echoApp,
  portKind: 'toa',
  program: PROGRAM,
  buildConfig: (node, ports) =>
    buildBuiltInServerConfig(uoaApp, ['answer', '-u', node.name, ...ports.map(({ port }) => String(port))], ports),
  portLimits: [],
};
