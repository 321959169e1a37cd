import { once } from 'node:events';
import type { AddressInfo, Server } from 'node:net';
import { environmentError } from '../../core/errors/failure.ts';

/**
 * Makes a server listen on the loopback address, and returns its port. Port 0 selects a free one.
 * @throws Failure if the port is in use or privileged.
 */
export async function listenOnLoopback(server: Server, port: number): Promise<number> {
  await once(server.listen(port, '127.0.0.1'), 'listening').catch((error: NodeJS.ErrnoException) => {
    throw environmentError(
      'no-port',
      `cannot listen on port ${port} (${error.code ?? error.message})`,
      'choose another --port, or omit it to use a free one',
    );
  });
  return (server.address() as AddressInfo).port;
}
