// Reads FTP transfers: what curl reports, and their data connections in the capture.

import type { FtpMode } from '../../core/model/keywords.ts';
import { getForwardingMode } from '../../core/model/lookup.ts';
import { isVirtualService, type Service } from '../../core/model/service.ts';
import { modes } from '../../core/modes/index.ts';
import type { TcpPacket } from '../../core/net/packet.ts';
import { FTP_FILE_BYTES, fetchesBuiltInFile } from '../../nodes/apps/ftp.ts';
import type { Recording } from '../recording/recording.ts';
import { type Hop, opensFlow, toHops } from './hops.ts';
import { type RequestBatch, type RequestResult, toRequestResult } from './requests.ts';

export interface FtpTransfer extends RequestResult {
  /** How far a transfer that failed has come: no login, a mode that the server does not offer, or neither. */
  readonly refusal?: 'login' | 'mode';
}

export interface FtpTransfers {
  readonly batches: readonly RequestBatch<FtpTransfer>[];
  /** The ports on which ip_vs_ftp looks for FTP, by the name of each director that has the module. */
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
  mode: FtpMode,
  output: { stdout: string; stderr: string },
): FtpTransfer[] {
  const [portsLine = ''] = output.stdout.split('\n', 1);
  const ports = portsLine.split(' ').map(Number);
  const dialogues = output.stdout.slice(portsLine.length + 1).split(END_OF_REPLIES);
  return [...output.stderr.matchAll(TRANSFER_LINE)].map(([, exitCode, seconds, bytes, message], i) => {
    const replies = (dialogues[i] ?? '').split(/\r?\n/).filter(Boolean);
    const outcome = { exitCode: Number(exitCode), bytes: Number(bytes), message, replies };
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
    return { ...result, ...problem };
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
  if (MODE_EXIT_CODES.includes(exitCode)) return { error: refused, refusal: 'mode' };
  if (exitCode !== 0) {
    const reply = passiveReply ?? replies.at(-1);
    return { error: `curl: (${exitCode}) ${message}${reply ? `, after ${quote(reply)}` : ''}` };
  }
  if (fetchesBuiltInFile(service) && bytes !== FTP_FILE_BYTES)
    return { error: `${bytes} of ${FTP_FILE_BYTES} bytes arrived` };
  return undefined;
}

/** Returns whether a director translates the servers' addresses, but not the client's: NAT, for which ip_vs_ftp is made. */
export function needsHelper(service: Service): boolean {
  if (!isVirtualService(service)) return false;
  return service.realServers.every((server) => {
    const { target, source } = modes[getForwardingMode(service, server)].forwardingPath;
    return target === 'real' && source === 'client';
  });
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

/** A reply to PASV as it left a node (RFC 959, section 4.1.2). */
interface Announcement {
  readonly node: string;
  readonly address: string;
}

/** Returns the last reply to PASV of a batch, on each link from the server to the client. */
export function listAnnouncements(recording: Recording, batch: RequestBatch): readonly Announcement[] {
  const clientPort = batch.requests.at(-1)?.port;
  const segments = recording.packets(batch).filter((packet) => packet.kind === 'tcp');
  const replies = segments.filter(({ dstPort }) => dstPort === clientPort);
  return toHops(recording, replies).flatMap(({ frame, from }) => {
    const [, address] = /^227 \D*(\d+,\d+,\d+,\d+),/.exec(frame.payload.toString('latin1')) ?? [];
    return address ? { node: from, address: address.replaceAll(',', '.') } : [];
  });
}
