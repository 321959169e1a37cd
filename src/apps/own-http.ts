import { type AppClientOptions, type AppDefinition, ownProgram, type PortKind } from './app.ts';
import { http } from './http.ts';

/** Maximum number of ports: each is looked at for every request (images/node/src/toa/toa.c). */
const MOST_PORTS = 64;

type BuiltInHttpApp = AppDefinition & { readonly program: string };

/**
 * Returns an app that the lab's own HTTP server answers (images/node/src/toa/toa.c): `called` names its ports, `probe` is how
 * clients hold connections to it. New connections are asked as those of `http`.
 */
export function ownHttp(word: PortKind, called: string, probe: AppClientOptions['probe']): BuiltInHttpApp {
  const app: BuiltInHttpApp = {
    ...http,
    word,
    program: word,
    part: (node, ports) => ownProgram(app, ['toa', node.name, ...ports.map(({ port }) => String(port))], ports),
    bounds: [{ most: MOST_PORTS, words: [word], called }],
    asked: { ask: [], probe },
  };
  return app;
}
