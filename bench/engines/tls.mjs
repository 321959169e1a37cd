import { readFileSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { createServer } from 'node:tls';
import { $ } from 'zx';

/** Creates CA, loopback server and client certificates with the file names that the Docker CLI expects. */
async function createCertificates(folder) {
  const openssl = (...args) => $({ cwd: folder, quiet: true })`openssl ${args}`;
  const request = ['req', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes'];
  await openssl(...request, '-x509', '-days', '2', '-subj', '/CN=lvslab-ca', '-keyout', 'ca-key.pem', '-out', 'ca.pem');
  writeFileSync(join(folder, 'server.ext'), 'subjectAltName=IP:127.0.0.1\n');
  for (const [name, extra] of [
    ['server-', ['-extfile', 'server.ext']],
    ['', []],
  ]) {
    await openssl(...request, '-subj', '/CN=lvslab', '-keyout', `${name}key.pem`, '-out', `${name}req.pem`);
    const signingArgs = ['-CA', 'ca.pem', '-CAkey', 'ca-key.pem', '-CAcreateserial', '-days', '2', ...extra];
    await openssl('x509', '-req', '-in', `${name}req.pem`, ...signingArgs, '-out', `${name}cert.pem`);
  }
}

/**
 * Proxies a socket over mutual TLS, with certificates generated in `folder`. Returns the client's environment
 * variables.
 */
export async function exposeOverTls(socket, folder) {
  await createCertificates(folder);
  const read = (name) => readFileSync(join(folder, name));
  const options = { key: read('server-key.pem'), cert: read('server-cert.pem'), ca: read('ca.pem') };
  const server = createServer(
    { ...options, requestCert: true, rejectUnauthorized: true, allowHalfOpen: true },
    (client) => {
      const engine = connect({ path: socket, allowHalfOpen: true });
      for (const [from, to] of [
        [client, engine],
        [engine, client],
      ]) {
        from.pipe(to);
        from.on('error', () => to.destroy());
      }
    },
  );
  await new Promise((done) => server.listen(0, '127.0.0.1', done));
  const env = {
    DOCKER_HOST: `tcp://127.0.0.1:${server.address().port}`,
    DOCKER_TLS_VERIFY: '1',
    DOCKER_CERT_PATH: folder,
  };
  return { env, close: () => server.close() };
}
