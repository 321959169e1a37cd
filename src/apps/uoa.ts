import { type AppDefinition, ownProgram } from './app.ts';
import { echo } from './echo.ts';

const PROGRAM = 'uoa';

/** The UDP counterpart of `toaApp`: the echo server with UOA support. Its ports count towards the TOA limit. */
export const uoa: AppDefinition & { readonly program: string } = {
  ...echo,
  word: 'toa',
  program: PROGRAM,
  part: (node, ports) => ownProgram(uoa, ['answer', '-u', node.name, ...ports.map(({ port }) => String(port))], ports),
  bounds: [],
};
