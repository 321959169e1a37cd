// Reads FTP transfers: what curl reports, and their data connections in the capture.

import type { FtpMode } from '../../core/model/keywords.ts';
import type { Lab } from '../../core/model/lab.ts';
import { getDirectors } from '../../core/model/lookup.ts';
import { getRealServers, isVirtualService, type Service } from '../../core/model/service.ts';
import { modes } from '../../core/modes/index.ts';
import type { TcpPacket } from '../../core/net/packet.ts';
import { FTP_FILE_BYTES, fetchesBuiltInFile } from '../../nodes/apps/ftp.ts';
import { getDriver } from '../../programs/drivers/index.ts';
import { getServiceModes } from '../../programs/drivers/table-entry.ts';
import type { Recording } from '../recording/recording.ts';
import { type Hop, opensFlow, toHops } from './hops.ts';
import { type RequestBatch, type RequestResult, toRequestResult } from './requests.ts';

export interface FtpTransfer extends RequestResult {
  readonly mode: FtpMode;
  /** Whether the server has accepted AUTH TLS (RFC 4217). */
  readonly usesTls?: boolean;
  /** What the server has refused: the login or the path, or a mode that it does not offer. */
  readonly refusal?: 'login' | 'mode';
}

export interface FtpTransfers {
  readonly batches: readonly RequestBatch<FtpTransfer>[];
  /** One connection attempt to each end of the servers' range of passive ports. Transfers use only a few ports of it. */
  readonly limitAttempts: readonly RequestBatch[];
  /** The ports on which ip_vs_ftp looks for FTP, by director. Empty if it has not loaded the module. */
  readonly helperPorts: Readonly<Record<string, readonly number[]>>;
}

const END_OF_REPLIES = '\x1e';
/** Results go to stderr, where a server's reply cannot imitate them. */
export const TRANSFER_WRITE_OUT = `${END_OF_REPLIES}%{stderr}%{exitcode} %{time_total} %{size_download} %{errormsg}\\n`;
const TRANSFER_LINE = /^(\d+) ([\d.]+) (\d+) (.*)$/gm;

/** curl's exit codes for a login or a path that the server refuses (libcurl-errors(3)). */
const LOGIN_EXIT_CODES = [9, 67, 78];
/** Its exit codes if the server refuses PASV or PORT. */
const MODE_EXIT_CODES = [13, 30];

/** Parses the output of images/node/lib/ftp-batch.sh. */
export function parseFtpBatch(
  service: Service,
  planned: readonly { readonly mode: FtpMode }[],
  output: { stdout: string; stderr: string },
): FtpTransfer[] {
  const [portsLine = ''] = output.stdout.split('\n', 1);
  const ports = portsLine.split(' ').map(Number);
  const dialogues = output.stdout.slice(portsLine.length + 1).split(END_OF_REPLIES);
  return [...output.stderr.matchAll(TRANSFER_LINE)].map(([, exitCode, seconds, bytes, message], i) => {
    const replies = (dialogues[i] ?? '').split(/\r?\n/).filter(Boolean);
    const outcome = { exitCode: Number(exitCode), bytes: Number(bytes), message, replies };
    const mode = planned[i]?.mode ?? 'pasv';
    const problem = findProblem(service, mode, outcome);
    const result = toRequestResult({
      status: problem ? 0 : 200,
      port: ports[i] ?? 0,
      source: '',
      ms: 1000 * Number(seconds),
      bytes: outcome.bytes,
      unsent: 0,
      server: /^220 \{"server":"([\w-]+)"\}/.exec(replies[0] ?? '')?.[1] ?? '',
      digest: 0,
      hasText: true,
      answer: '',
    });
    return { ...result, mode, usesTls: replies.some((reply) => reply.startsWith('234 ')), ...problem };
  });
}

interface Outcome {
  readonly exitCode: number;
  readonly bytes: number;
  readonly message: string | undefined;
  /** The lines that the server has sent on the control connection. */
  readonly replies: readonly string[];
}

function findProblem(
  service: Service,
  mode: FtpMode,
  { exitCode, bytes, message, replies }: Outcome,
): { readonly error: string; readonly refusal?: 'login' | 'mode' } | undefined {
  const quote = (reply = '') => `"${reply.slice(0, 100)}"`;
  const passiveReply = replies.find((reply) => /^22[79] /.test(reply));
  // If EPSV fails, curl goes on with PASV.
  const fallbackIndex = mode === 'epsv' ? replies.findIndex((reply) => reply.startsWith('227 ')) : -1;
  if (fallbackIndex > 0) {
    const reply = replies[fallbackIndex - 1];
    if (reply !== passiveReply) return { error: `the server replied ${quote(reply)}`, refusal: 'mode' };
    return { error: `the data connection failed after ${quote(reply)}` };
  }
  const refused = `the server replied ${quote(replies.findLast((reply) => /^[45]/.test(reply)) ?? replies.at(-1))}`;
  if (LOGIN_EXIT_CODES.includes(exitCode)) return { error: refused, refusal: 'login' };
  // With this reply, a server that offers active mode rejects an address that is not its peer's, as behind masquerading.
  if (replies.some((reply) => /^50[01] Illegal (PORT|EPRT)/i.test(reply))) return { error: refused };
  if (MODE_EXIT_CODES.includes(exitCode)) return { error: refused, refusal: 'mode' };
  if (exitCode !== 0) {
    const reply = passiveReply ?? replies.at(-1);
    return { error: `curl: (${exitCode}) ${message}${reply ? `, after ${quote(reply)}` : ''}` };
  }
  if (fetchesBuiltInFile(service) && bytes !== FTP_FILE_BYTES)
    return { error: `${bytes} of ${FTP_FILE_BYTES} bytes arrived` };
  return undefined;
}

/** Returns the part of a batch that has the transfers of one mode. They follow each other, each beginning with its own SYN. */
export function selectMode(
  recording: Recording,
  batch: RequestBatch<FtpTransfer>,
  mode: FtpMode,
): RequestBatch<FtpTransfer> {
  const requests = batch.requests.filter((transfer) => transfer.mode === mode);
  const next = batch.requests[batch.requests.findLastIndex((transfer) => transfer.mode === mode) + 1];
  const findStartUs = (transfer: FtpTransfer | undefined) =>
    recording.packets(batch).find((p) => p.kind === 'tcp' && p.syn && p.srcPort === transfer?.port)?.timeUs;
  const startUs = findStartUs(requests[0]) ?? batch.startUs;
  const endUs = findStartUs(next) ?? batch.endUs;
  return { ...batch, requests, count: requests.length, startUs, endUs };
}

/**
 * Returns what FTP's data connections need from the Linux kernel: its helper behind NAT, and persistence if the servers have the
 * VIP. Undefined for any other kind of forwarding, and for a mix.
 */
export function findDataConnectionNeed(lab: Lab, service: Service): 'helper' | 'persistence' | undefined {
  if (!isVirtualService(service) || service.masquerades) return undefined;
  if (getDirectors(lab).some((node) => getDriver(node).dataPlane)) return undefined;
  const paths = getServiceModes(service).map((mode) => modes[mode].forwardingPath);
  if (paths.every(({ target }) => target === 'vip')) return 'persistence';
  return paths.every(({ target, source }) => target === 'real' && source === 'client') ? 'helper' : undefined;
}

/** Returns the frames that open connections during a batch, on every link. */
export function listOpeningHops(recording: Recording, batch: RequestBatch): readonly Hop<TcpPacket>[] {
  const segments = recording.packets(batch).filter((packet) => packet.kind === 'tcp');
  return toHops(recording, segments.filter(opensFlow));
}

/** Returns the addresses other than the VIP with which the client has opened or accepted a connection during a batch. */
export function listBypassAddresses(recording: Recording, { vip }: Service, batch: RequestBatch): readonly string[] {
  const sources = batch.requests.map(({ source }) => source);
  const peers = listOpeningHops(recording, batch).flatMap(({ frame, from, to }) => {
    if (from === batch.client && sources.includes(frame.src)) return frame.dst;
    return to === batch.client && sources.includes(frame.dst) ? frame.src : [];
  });
  return [...new Set(peers)].filter((address) => address !== vip);
}

/** Returns the ports of the VIP to which these attempts were made, and which no real server has received. */
export function listUnforwardedPorts(
  recording: Recording,
  service: Service,
  attempts: readonly RequestBatch[],
): readonly number[] {
  const servers = getRealServers(service).map(({ node }) => node);
  return attempts.flatMap((batch) => {
    const hops = listOpeningHops(recording, batch).filter(({ frame }) => frame.srcPort === batch.requests[0]?.port);
    return hops.some(({ to }) => servers.includes(to)) ? [] : (hops[0]?.frame.dstPort ?? []);
  });
}

/** A reply to PASV as it left a node (RFC 959, section 4.1.2). */
interface Announcement {
  readonly node: string;
  readonly address: string;
}

/** Returns the reply to PASV of a batch's first failed transfer, on each link from the server to the client. */
export function listAnnouncements(recording: Recording, batch: RequestBatch): readonly Announcement[] {
  const clientPort = (batch.requests.find(({ ok }) => !ok) ?? batch.requests[0])?.port;
  const segments = recording.packets(batch).filter((packet) => packet.kind === 'tcp');
  const replies = segments.filter(({ dstPort }) => dstPort === clientPort);
  return toHops(recording, replies).flatMap(({ frame, from }) => {
    const [, address] = /^227 \D*(\d+,\d+,\d+,\d+),/.exec(frame.payload.toString('latin1')) ?? [];
    return address ? { node: from, address: address.replaceAll(',', '.') } : [];
  });
}
