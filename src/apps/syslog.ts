import { type AppDefinition, ownProgram } from './app.ts';
import { echo } from './echo.ts';

/** Syslog over UDP (RFC 5424, RFC 5426). The server never responds. */
export const syslog: AppDefinition & { readonly program: string } = {
  ...echo,
  word: 'syslog',
  program: 'syslog',
  part: (node, ports) =>
    ownProgram(syslog, ['answer', '-w', node.name, ...ports.map(({ port }) => String(port))], ports),
  bounds: echo.bounds.map((bound) => ({ ...bound, words: ['syslog'], called: 'syslog' })),
  asked: { ask: ['-u', '-w'], probe: 'syslog' },
  oneWay: true,
};
