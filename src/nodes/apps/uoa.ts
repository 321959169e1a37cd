import { type AppDefinition, buildBuiltInServerConfig } from './app.ts';
import { echoApp } from './echo.ts';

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
