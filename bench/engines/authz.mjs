import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';

const NAME = 'readers';

/**
 * Starts an authorisation plugin named `readers` for the Docker installation under `root`. It allows all requests until
 * `forbid` is called, and only reads after that.
 */
export async function startAuthzPlugin(root) {
  let readOnly = false;
  const handlers = {
    '/Plugin.Activate': () => ({ Implements: ['authz'] }),
    '/AuthZPlugin.AuthZReq': ({ RequestMethod: method }) =>
      readOnly && !['GET', 'HEAD'].includes(method)
        ? { Allow: false, Msg: 'request rejected by administrative policy' }
        : { Allow: true },
    '/AuthZPlugin.AuthZRes': () => ({ Allow: true }),
  };
  const server = createServer(async (request, response) => {
    const body = request.url === '/Plugin.Activate' ? {} : await json(request);
    response.end(JSON.stringify(handlers[request.url](body)));
  });
  const socket = join(root, 'run', `${NAME}.sock`);
  rmSync(socket, { force: true });
  await new Promise((done) => server.listen(socket, done));
  const plugins = join(root, 'etc/docker/plugins');
  mkdirSync(plugins, { recursive: true });
  writeFileSync(join(plugins, `${NAME}.spec`), `unix:///run/${NAME}.sock`);
  return {
    forbid: () => {
      readOnly = true;
    },
    close: () => server.close(),
  };
}
