import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pack } from 'tar-stream';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createDockerEngine } from '../../../src/runtime/engine/docker.ts';
import { type ProbeSample, parseProbeSample } from '../../../src/verify/recording/entries.ts';
import { docker } from '../../support/docker.ts';

const SOURCES = 'images/node/src';
const SEED = process.env['FUZZ_SEED'] ?? '1';
const INPUTS = process.env['FUZZ_INPUTS'] ?? '200000';
/** The Dockerfile stage that contains the compiler. It is part of the node image build. */
const STAGE = 'compiler';
const TAG = `lvslab-test/${STAGE}`;

/** The source files that each harness in test/fuzz needs. */
const HARNESSES = {
  frames: ['nodectl/frames.c', 'common/buf.c', 'common/die.c'],
  services: ['nodectl/services.c', 'nodectl/ready.c', 'common/numbers.c', 'common/buf.c', 'common/die.c'],
  response: ['common/response.c', 'common/numbers.c'],
  dns: ['common/dns.c', 'common/response.c', 'common/numbers.c'],
  segment: ['common/segment.c'],
  option: ['common/option.c'],
  request: ['responder/http-request.c', 'common/response.c', 'common/numbers.c', 'responder/handshake.c'],
  session: [
    ...['session', 'rules', 'pages', 'http', 'http2', 'http-request', 'handshake', 'gateway', 'tls'].map(
      (name) => `responder/${name}.c`,
    ),
    ...['address', 'buf', 'die', 'numbers', 'option', 'response', 'tls-config', 'websocket'].map(
      (name) => `common/${name}.c`,
    ),
  ],
  websocket: ['common/websocket.c', 'common/buf.c', 'common/die.c'],
  arguments: ['common/address.c', 'common/numbers.c'],
  job: ['nodectl/job.c', 'common/numbers.c'],
} as const;

const engine = createDockerEngine();
let container: string;

function fuzz(harness: string, seed: string, inputs: string, sources: readonly string[]) {
  const sourcePaths = sources.map((file) => join('/', SOURCES, file));
  return engine.exec(container, ['sh', '/test/fuzz/run.sh', harness, seed, inputs, ...sourcePaths]);
}

beforeAll(async () => {
  const buildStream = await docker.buildImage(
    { context: 'images/node', src: ['Dockerfile'] },
    { target: STAGE, t: TAG, networkmode: 'host', rm: true, forcerm: true },
  );
  await new Promise<void>((resolve, reject) =>
    docker.modem.followProgress(buildStream, (error) => (error ? reject(error) : resolve())),
  );
  const created = await docker.createContainer({
    Image: TAG,
    Cmd: ['sleep', 'infinity'],
    HostConfig: { NetworkMode: 'none', Init: true, Sysctls: { 'net.ipv6.conf.lo.disable_ipv6': '0' } },
  });
  container = created.id;
  const tar = pack();
  for (const folder of [SOURCES, 'test/fuzz'])
    for (const file of readdirSync(folder, { recursive: true, encoding: 'utf8' }))
      if (/\.(c|h|sh)$/.test(file)) tar.entry({ name: join(folder, file) }, readFileSync(join(folder, file)));
  tar.finalize();
  await created.putArchive(tar as unknown as NodeJS.ReadableStream, { path: '/' });
  await created.start();
  const certificate = 'openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=lvslab';
  await engine.exec(container, [
    'sh',
    '-c',
    `mkdir -p /lab/tls && cd /lab/tls && ${certificate} -keyout key.pem -out cert.pem`,
  ]);
}, 300_000);

afterAll(async () => {
  await docker.getContainer(container).remove({ force: true });
  engine.close();
});

/**
 * Runs a shell command with the sanitized binaries first on PATH. Memory still allocated at exit is not treated as a
 * leak.
 */
function runSanitized(line: string) {
  return engine.exec(container, [
    'sh',
    '-c',
    `export ASAN_OPTIONS=detect_leaks=0 PATH=/tmp/sanitized/bin:$PATH; ${line}`,
  ]);
}

/**
 * Defines the shell function `drive NAME ARGUMENT... <<< SCRIPT`, which runs a probe and saves its output in /tmp/NAME. The
 * script's output is the probe's input, and its `await COUNT PATTERN` waits for that many matching samples.
 */
const DRIVE = `
await() { for _ in $(seq 1200); do [ "$(grep -c "$2" "$out")" -ge "$1" ] && return; sleep 0.05; done; }
drive() { out=/tmp/$1 script=$(cat); shift; : > "$out"; eval "$script" | probe "$@" >> "$out"; }`;

const runScript = (script: string) => runSanitized(`bash << 'END'\n${DRIVE}\n${script}\nEND`);

async function readSamples(name: string): Promise<readonly ProbeSample[]> {
  const lines = (await runSanitized(`grep -v synced /tmp/${name}`)).stdout.trim().split('\n');
  return lines.map((line) => parseProbeSample(line) ?? expect.unreachable(line));
}

describe('parsers of the node utilities', () => {
  it.each(Object.entries(HARNESSES))('%s handles arbitrary input', { timeout: 300_000 }, async (harness, sources) => {
    expect(await fuzz(harness, SEED, INPUTS, sources)).toMatchObject({
      code: 0,
      stdout: `${INPUTS} inputs from seed ${SEED}\n`,
      stderr: '',
    });
  });

  it('the fuzzer finds a planted buffer overflow with the same input every time', async () => {
    const firstRun = await fuzz('known-bug', '1', '100000', []);
    const secondRun = await fuzz('known-bug', '1', '100000', []);
    expect(firstRun.code).not.toBe(0);
    expect(firstRun.stderr).toContain('heap-buffer-overflow');
    const input = /seed 1, input \d+, \d+ bytes: [0-9a-f]+/.exec(firstRun.stderr)?.[0];
    expect(input).toBeDefined();
    expect(secondRun.stderr).toContain(input);
  });

  it('gcc -fanalyzer reports no warnings', { timeout: 300_000 }, async () => {
    // File descriptors that stay open until the program exits are not leaks.
    const flags = ['-fanalyzer', '-Wno-analyzer-fd-leak', '-Wno-analyzer-fd-use-without-check'];
    const { code, stdout, stderr } = await engine.exec(container, ['sh', `/${SOURCES}/build.sh`, '/tmp/out', ...flags]);
    expect([code, stdout, stderr]).toEqual([0, '', '']);
  });
});

describe('User-Mode Linux', () => {
  it('never misses a packet wakeup (images/node/src/preload/umlwake.c)', async () => {
    const build = `gcc -o /tmp/wakes /test/fuzz/uml-wakeups.c && gcc -shared -fPIC -o /tmp/umlwake.so /${SOURCES}/preload/umlwake.c`;
    const run = async (envPrefix: string) =>
      (await engine.exec(container, ['sh', '-c', `${build} && ${envPrefix} /tmp/wakes`])).stdout.trim().split('\n');
    const last = '0 events, then it sleeps until the timer';
    // Without the shim, it reads three events at a time, which the next signal overwrites, and sleeps after a signal.
    expect(await run('')).toEqual(['3 events', '0 events', '1 signal, then it sleeps until the timer', last]);
    expect(await run('LD_PRELOAD=/tmp/umlwake.so')).toEqual([
      '1 events',
      '1 events',
      '1 events',
      '0 events',
      '1 signal, then it stays awake',
      last,
    ]);
  });
});

describe('node utilities under sanitizers', () => {
  beforeAll(async () => {
    const build = `LINK= sh /${SOURCES}/build.sh /tmp/sanitized -fsanitize=address,undefined -fno-sanitize-recover=all`;
    const { code, stderr } = await engine.exec(container, [
      'sh',
      '-c',
      `${build} && ln -s nodectl /tmp/sanitized/bin/svc`,
    ]);
    expect([code, stderr]).toEqual([0, '']);
  }, 300_000);

  it.each([
    ['request -n 0 10.0.0.1 80', '-n: expected an integer from 1 to'],
    ['request 10.0.0.1 99999', 'PORT: expected an integer from 1 to 65535, not "99999"'],
    ['request 10.0.0 80', 'ADDRESS: expected an IPv4 or IPv6 address, not "10.0.0"'],
    ['request -s nonsense 127.0.0.1 80', '-s: expected an IPv4 or IPv6 address, not "nonsense"'],
    ['probe http 10.0.0.1 80', 'usage: probe (MODE ADDRESS PORT HOST REQUEST STATUS TEXT [OPTION]...)...'],
    [`probe icmp 10.0.0.1 80 a / 0 ''`, 'udp, syslog, dns-udp or dns-tcp, not "icmp"'],
    [`probe http 10.0.0 80 a / 0 ''`, 'ADDRESS: expected an IPv4 or IPv6 address, not "10.0.0"'],
    [`probe http 10.0.0.1 80 a / 600 ''`, 'STATUS: expected an integer from 0 to 599'],
    [`echo rate 0 -1 | probe http 10.0.0.1 80 a / 0 ''`, 'invalid command "rate 0 -1"'],
    [`echo jump 0 | probe http 10.0.0.1 80 a / 0 ''`, 'invalid command "jump 0"'],
    [`echo wake 1 | probe http 10.0.0.1 80 a / 0 ''`, 'there is no target 1'],
    ['udp-server rs1 80x', 'PORT: expected an integer from 1 to 65535, not "80x"'],
    [`udp-server ${'n'.repeat(600)} 53`, 'NAME: expected at most 255 characters'],
    ['udp-server -u rs1', 'usage: udp-server [-u|-w] NAME PORT...'],
    ['responder -t rs1', 'usage: responder [-t | -s] [-r RULES] NAME'],
    ['responder -s rs1 80@nowhere', 'PORT@ADDRESS: expected an IPv4 or IPv6 address, not "nowhere"'],
    ['responder -t rs1 0', 'PORT: expected an integer from 1 to 65535, not "0"'],
    [`responder -t ${'n'.repeat(600)} 80`, 'NAME: expected at most 255 characters'],
    ['heartbeat 50 100 -1', 'BEAT_MS: expected an integer from 1 to'],
    ['monitor 0 1000 ipvs', 'INTERVAL_MS: expected an integer from 1 to'],
    ['tcp-reset 80 65536', 'PORT: expected an integer from 1 to 65535, not "65536"'],
    ['nodectl signal id 65', 'NUMBER: expected an integer from 1 to 64, not "65"'],
    ['capture tcp', 'usage: capture FILTER SEGMENT...'],
    ['nodectl offload a-name-of-seventeen', 'interface name too long'],
    ['svc restart nginx', 'usage: svc'],
  ])('rejects `%s` with an error message', async (command, message) => {
    const { code, stderr } = await runSanitized(command);
    expect(stderr).toContain(message);
    expect(stderr).not.toContain('Sanitizer');
    expect(code).not.toBe(0);
  });

  it('`request` sends a path of any length', async () => {
    const { code, stdout, stderr } = await runSanitized(`request -g /${'x'.repeat(5000)} 127.0.0.1 9`);
    expect([code, stderr]).toEqual([0, '']);
    expect(JSON.parse(stdout)).toMatchObject({ status: 0, answer: '' });
  });

  it('servers read the client address from TOA and UOA over IPv4 and IPv6, and fall back to the peer address', async () => {
    const start = [
      `gcc -o /tmp/fnat-client /test/fuzz/fnat-client.c /${SOURCES}/common/address.c`,
      '(responder -t rs1 8080 8081 & udp-server -u rs1 8080 &) > /tmp/servers.log 2>&1',
      'timeout 60 nodectl await tcp:8080 tcp:8081 udp:8080',
    ].join(' && ');
    expect(await runSanitized(start)).toMatchObject({ code: 0, stderr: '' });
    const sendRequest = async (args: string) => (await runSanitized(`/tmp/fnat-client ${args}`)).stdout.trim();
    for (const [address, endpoint] of [
      ['127.0.0.1', '127.0.0.1:8080'],
      ['::1', '[::1]:8080'],
    ] as const)
      for (const [client, reportedClient] of [
        ['', 'none'],
        ['10.0.0.48 40000', '10.0.0.48:40000'],
        ['2408::1 40001', '[2408::1]:40001'],
      ] as const) {
        const response = await sendRequest(`tcp ${address} 8080 ${client}`);
        const remote = /^remote_addr : (.*)$/m.exec(response)?.[1] ?? '';
        expect(remote).toContain(endpoint.replace('8080', ''));
        expect(response.split('\n')).toEqual([
          `Your ip:port : ${reportedClient === 'none' ? remote : reportedClient}`,
          `remote_addr : ${remote}`,
          `toa_remote_addr : ${reportedClient}`,
          `I am rs1, asked at ${endpoint}`,
        ]);
      }
    const requestJson = async (args: string) => JSON.parse(await sendRequest(args)) as unknown;
    expect(await requestJson('udp 127.0.0.1 8080')).toMatchObject({ server: 'rs1', uoa: 'none', n: 7 });
    expect(await requestJson('udp ::1 8080')).toMatchObject({ asked: '[::1]:8080', uoa: 'none', n: 7 });
    expect(await requestJson('udp 127.0.0.1 8080 10.0.0.48 40000')).toMatchObject({ uoa: '10.0.0.48:40000', n: 7 });
    expect(await requestJson('udp 127.0.0.1 8080 2408::1 40001')).toMatchObject({ uoa: '[2408::1]:40001', n: 7 });
    expect((await runSanitized('cat /tmp/servers.log')).stdout).toBe('');
  });

  it('the TOA server handles concurrent clients, slow clients and malformed requests', async () => {
    // Two clients stay connected throughout: one never reads its 6 MB, and the other never finishes its request.
    const clients = String.raw`
exec 8<> /dev/tcp/127.0.0.1/8080 9<> /dev/tcp/127.0.0.1/8081
for i in $(seq 100); do printf 'GET /big HTTP/1.1\r\n\r\n' >&8; done
printf 'GET /' >&9
drive probed http 127.0.0.1 8080 a /json 200 '' <<< 'echo rate 0 10 9000 9000; echo hold 0 64 0; await 200 held; await 11 new'
exec 7<> /dev/tcp/127.0.0.1/8080
printf 'no request\r\n\r\n' >&7
head -n 1 <&7
request -n 3 -b 60000 127.0.0.1 8080
request -g /big 127.0.0.1 8080
`;
    const { stdout } = await runScript(`${clients}\ncat /tmp/servers.log`);
    const [badRequestStatus, ...responses] = stdout.trim().split('\n');
    expect(badRequestStatus?.trim()).toBe('HTTP/1.1 400 Bad Request');
    expect(responses.map((line) => JSON.parse(line) as unknown)).toEqual([
      ...Array.from({ length: 3 }, () => expect.objectContaining({ status: 200, unsent: 0 }) as unknown),
      expect.objectContaining({ status: 200, bytes: 60_000 }) as unknown,
    ]);
    const samples = await readSamples('probed');
    expect(samples.filter((s) => !s.ok || s.server !== 'rs1')).toEqual([]);
    expect(new Set(samples.filter((s) => s.kind === 'held').map((s) => s.n)).size).toBe(64);
    expect(samples.filter((s) => s.kind === 'new').length).toBeGreaterThan(10);
  });

  it('`probe` keeps WebSockets and downloads open and reports those that break', async () => {
    const clients = `
responder -t rs2 8090 & server=$!
timeout 60 nodectl await tcp:8090
start='echo rate 0 50 9000 9000; echo hold 0 8 0; await 40 held'
for how in websocket download; do drive $how $how 127.0.0.1 8090 a /json 200 '' <<< "$start"; done
drive broken download 127.0.0.1 8090 a /json 200 '' <<< "$start; kill $server; await 8 'held.*why'"
`;
    await runScript(clients);
    const readHeldSamples = async (name: string) => (await readSamples(name)).filter(({ kind }) => kind === 'held');
    for (const protocol of ['websocket', 'download']) {
      const samples = await readHeldSamples(protocol);
      expect(samples.filter((s) => !s.ok)).toEqual([]);
      for (let n = 0; n < 8; n++) expect(samples.filter((s) => s.n === n).length).toBeGreaterThan(1);
    }
    const broken = (await readHeldSamples('broken')).filter((s) => !s.ok);
    expect(broken.map((s) => s.n).sort()).toEqual([0, 1, 2, 3, 4, 5, 6, 7]);
    expect(broken.every((s) => s.why === 'reset' || s.why === 'closed')).toBe(true);
  });

  it('`probe` compares the responses of each target with its status and text', async () => {
    const targets = ['8091 a /json 200 rs3', "8091 a /json 301 ''", '8091 a /json 0 absent', "9 a / 0 ''"];
    const rates = targets.map((_, i) => `echo rate ${i} 50 9000 9000; await 1 target..${i}`);
    await runScript(`
responder -t rs3 8091 > /dev/null 2>&1 &
timeout 60 nodectl await tcp:8091
drive targets ${targets.map((target) => `http 127.0.0.1 ${target}`).join(' ')} <<< '${rates.join('; ')}'`);
    const samples = await readSamples('targets');
    expect(targets.map((_, i) => samples.find(({ target }) => target === i))).toMatchObject([
      { n: 1, ok: true, status: 200, server: 'rs3' },
      { n: 1, ok: false, status: 200, why: 'status' },
      { n: 1, ok: false, status: 200, why: 'content' },
      { n: 1, ok: false, why: 'refused' },
    ]);
  });

  it('`probe` holds, wakes, releases and expires idle connections on command', async () => {
    await runScript(`
responder -t rs4 8092 > /dev/null 2>&1 & server=$!
timeout 60 nodectl await tcp:8092
drive commands http 127.0.0.1 8092 a /json 200 '' << COMMANDS
echo hold 0 0 1; await 1 idle
echo hold 0 0 2; await 2 idle
echo release 0; echo hold 0 0 1; await 3 idle
echo wake 0; await 4 idle
kill -STOP $server; echo wake 0; echo expire 0 60000; echo sync 1; await 1 synced
echo expire 0 0; await 5 idle
COMMANDS
kill -KILL $server`);
    const results = (await readSamples('commands')).map(({ kind, n, why = 'ok' }) => `${kind} ${n} ${why}`);
    expect(results).toEqual(['idle 0 ok', 'idle 1 ok', 'idle 2 ok', 'idle 2 ok', 'idle 2 timeout']);
  });

  it('`probe` confirms a sync only after it has reported the open requests', async () => {
    const { stdout } = await runScript(`
responder -t rs5 8093 > /dev/null 2>&1 & server=$!
timeout 60 nodectl await tcp:8093
kill -STOP $server
drive synced http 127.0.0.1 8093 a /json 200 '' <<< 'echo rate 0 10 500 500; await 1 timeout; echo rate 0 0 500 500; echo sync 7; await 1 synced; sleep 0.6'
kill -KILL $server
tail -n 1 /tmp/synced`);
    expect(stdout.trim()).toBe('{"synced":7}');
    const samples = await readSamples('synced');
    expect(samples.map(({ n }) => n).sort((a, b) => a - b)).toEqual(samples.map((_, i) => i + 1));
  });

  it.each([
    ['-g /json -H shop.test -x rs3', { status: 200, server: 'rs3', hasText: true }],
    ['-g /json -x absent', { status: 200, hasText: false }],
    [`-m 'no request\r\n\r\n' -x 'Bad Request'`, { status: 200, hasText: true }],
    ['-c', { status: 200, bytes: 0 }],
  ])('`request %s` summarizes the response', async (options, expected) => {
    const { stdout } = await runSanitized(`request -t 9000 ${options} 127.0.0.1 8091`);
    expect(JSON.parse(stdout)).toMatchObject(expected);
  });

  it('`responder` detects PROXY headers and TLS, chooses pages, greets silent clients and follows dialogues', async () => {
    const rules = ['page||8094|a.test|/up|204||', 'greeting||8094|220 hello%0a|500', 'reply|||stats|END%0a|close'];
    const requests = [
      '-y',
      '-y -e -C -X PUT',
      '-g /up -H a.test:1',
      '-g /up -H b.test',
      '-l',
      '-m stats',
      "-m $'PING\\r\\n'",
    ];
    const { stdout } = await runScript(`
tr '|' '\t' <<< '${rules.join('\n')}' > /tmp/rules
responder -r /tmp/rules rs6 8094 > /dev/null 2>&1 &
timeout 60 nodectl await tcp:8094
${requests.map((options) => `request -t 9000 ${options} 127.0.0.1 8094`).join('\n')}`);
    const proxied = { status: 200, server: 'rs6', answer: expect.stringContaining('"proxy":"127.0.0.1:') };
    expect(
      stdout
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line) as unknown),
    ).toMatchObject([
      proxied,
      proxied,
      { status: 204 },
      { status: 200 },
      { answer: '220 hello' },
      { bytes: 14 },
      { bytes: 17 },
    ]);
  });

  it('`summarize` ignores the framing and the numbers of a response, but not its text or target', async () => {
    const responses = [
      'Content-Length: 4\r\n\r\nok 1',
      '\r\nok 22',
      'Transfer-Encoding: chunked\r\n\r\n1\r\no\r\n1\r\nk\r\n0\r\n\r\n',
      'X-Lab-Server: rs1\r\n\r\nsorry',
      'Location: /a\r\n\r\nok',
      'Content-Length: 4\r\n\r\nok',
      'Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\n',
    ];
    const files = responses.map((text) => `<(printf 'HTTP/1.1 200 OK\r\n${text}')`);
    const lines = (await runScript(`summarize ok ${files.join(' ')} /missing`)).stdout.split('\n').slice(0, -1);
    const [plain, ...others] = lines.map((line) => line && (JSON.parse(line) as { digest: number }));
    const digest = expect.toSatisfy((other) => typeof plain === 'object' && other !== plain.digest);
    expect(plain).toMatchObject({ server: '', hasText: true });
    expect(others).toEqual([
      plain,
      plain,
      { server: 'rs1', digest, hasText: false },
      { server: '', digest, hasText: true },
      '',
      '',
      '',
    ]);
  });

  it('init runs hundreds of services, lists them all and rejects unknown names', async () => {
    const names = Array.from({ length: 300 }, (_, i) => `${String(i).padStart(3, '0')}-${'n'.repeat(60)}`);
    const lines = names.map((name) => `${name}\t\t\tsleep\t1000\n`).join('');
    // Opening a FIFO in place of the state file would block init forever.
    const setup = `mkdir -p /lab /run /usr/local/lib/lab && mkfifo /lab/state.new && : > /usr/local/lib/lab/init.sh && printf '${lines}' > /lab/services`;
    const start =
      'nodectl init > /tmp/init.log 2>&1 & timeout 60 sh -c "until [ -e /lab/state ]; do sleep 0.05; done"; cat /lab/state';
    expect((await runSanitized(`${setup}; ${start}; svc status`)).stdout.split('\n')).toEqual([
      'ready',
      ...names.map((name) => expect.stringMatching(new RegExp(`^${name} running \\d+$`)) as string),
      '',
    ]);
    expect(await runSanitized(`svc stop ${names[299]}; svc status ${names[299]}`)).toMatchObject({
      stdout: `${names[299]} ended 143\n`,
      stderr: '',
    });
    expect((await runSanitized('svc stop nonesuch')).stderr).toBe('svc: no such service\n');
    expect((await runSanitized(`svc stop ${'x'.repeat(300)}`)).stderr).toMatch(/^usage: svc/);
    expect((await runSanitized('cat /tmp/init.log')).stdout).not.toContain('Sanitizer');
  });

  it('init starts a service only after its dependencies are ready, both at boot and through svc', async () => {
    // "one" becomes ready when /tmp/go exists. "two" exits with 9 unless "one" is ready. "three" exits if /tmp/end
    // exists.
    const first = 'until [ -e /tmp/go ]; do sleep 0.01; done; echo $$ > /run/one; exec sleep 1000';
    const second = '[ -e /run/one ] || exit 9; echo $$ > /run/two; exec sleep 1000';
    const third = '[ ! -e /tmp/end ] || exit 3; echo $$ > /run/three; exec sleep 1000';
    const lines = [
      `one\t\t/run/one\tsh\t-c\t${first}`,
      `two\tone\t/run/two\tsh\t-c\t${second}`,
      `three\t\t/run/three\tsh\t-c\t${third}`,
    ];
    const buildWaitCommand = (condition: string) => `timeout 60 sh -c 'until ${condition}; do sleep 0.01; done'`;
    const bootScript = [
      'rm -f /lab/state /tmp/go /tmp/end; mkdir -p /lab /run /usr/local/lib/lab; : > /usr/local/lib/lab/init.sh',
      `cat > /lab/services << 'END'\n${lines.join('\n')}\nEND`,
      // Stale PID files from an earlier run must be ignored.
      'for one in /run/one /run/two /run/three; do echo 1 > $one; done',
      'nodectl init > /tmp/ready.log 2>&1 &',
      buildWaitCommand('svc status three 2> /dev/null | grep -q running'),
      'svc status; cat /lab/state 2> /dev/null; touch /tmp/go',
      buildWaitCommand('[ -e /lab/state ]'),
      'cat /lab/state; svc status',
    ].join('\n');
    expect((await runSanitized(bootScript)).stdout).toMatch(
      /^one starting \d+\ntwo waiting\nthree running \d+\nready\none running \d+\ntwo running \d+\nthree running \d+\n$/,
    );
    const restartScript = [
      'svc stop two; svc stop one; rm /tmp/go',
      'svc start one &',
      buildWaitCommand('svc status one | grep -q starting'),
      'svc start two & two=$!',
      buildWaitCommand('svc status two | grep -q waiting'),
      'touch /tmp/go; wait $two; svc status two; svc start two; echo $?',
      'svc stop three; touch /tmp/end; svc start three; echo $?',
      // A service does not wait for a dependency that is stopped.
      'svc stop two; svc stop one; svc start two; svc status',
    ].join('\n');
    const { stdout, stderr } = await runSanitized(restartScript);
    expect(stdout).toMatch(/^two running \d+\n0\n1\none ended 143\ntwo running \d+\nthree ended 3\n$/);
    expect(stderr).toBe('svc: the service exited before it was ready\n');
    expect((await runSanitized('cat /tmp/ready.log')).stdout).not.toContain('Sanitizer');
  });
});
