/**
 * Stores a JSON value and a list of buffers as one small file.
 *
 * The file is compressed with Brotli. It begins with three lines of JSON: the value with 0 in place of each integer, those
 * integers, and the lengths of the buffers. Their bytes follow. Times and counters are stored as differences, which halves
 * the size.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { brotliCompressSync, brotliDecompressSync, constants } from 'node:zlib';
import { requireDefined } from '../../src/core/model/lookup.ts';

/** The two highest qualities take ten times as long, and save less than a tenth. */
const BROTLI_PARAMS = { [constants.BROTLI_PARAM_QUALITY]: 9, [constants.BROTLI_PARAM_LGWIN]: 24 };

export interface CompressedContent<Value> {
  readonly value: Value;
  readonly buffers: readonly Buffer[];
}

/** @param editText Applied to the JSON text, for example to remove paths. It must change only strings. */
export function writeCompressedFile(
  path: string,
  { value, buffers }: CompressedContent<unknown>,
  editText = (text: string) => text,
): void {
  const lengths = buffers.map(({ length }) => length);
  const { skeleton, columns } = stringifyInColumns(value);
  const text = `${editText(`${skeleton}\n${columns}`)}\n${JSON.stringify(lengths)}\n`;
  const data = Buffer.concat([Buffer.from(text), ...buffers]);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, brotliCompressSync(data, { params: BROTLI_PARAMS }));
}

export function readCompressedFile<Value>(path: string): CompressedContent<Value> {
  const data = brotliDecompressSync(readFileSync(path));
  let offset = 0;
  const readBytes = (length: number) => {
    offset += length;
    return data.subarray(offset - length, offset);
  };
  const readLine = () => readBytes(data.indexOf('\n', offset) + 1 - offset).toString();

  const skeleton = readLine();
  const columns = readLine();
  const lengths = JSON.parse(readLine()) as number[];
  return { value: parseColumns(skeleton, columns) as Value, buffers: lengths.map(readBytes) };
}

/** Replaces each integer with 0. `columns` lists them by key, each as the difference from the one before. */
function stringifyInColumns(value: unknown): { readonly skeleton: string; readonly columns: string } {
  const columns = new Map<string, number[]>();
  const previous = new Map<string, number>();
  const skeleton = JSON.stringify(value, (key, item) => {
    if (!Number.isSafeInteger(item)) return item;
    if (!columns.has(key)) columns.set(key, []);
    columns.get(key)?.push(item - (previous.get(key) ?? 0));
    previous.set(key, item);
    return 0;
  });
  return { skeleton, columns: JSON.stringify([...columns]) };
}

/** Walks the parsed value, because a reviver makes JSON.parse several times slower. */
function parseColumns(skeleton: string, columnsText: string): unknown {
  const lists = JSON.parse(columnsText) as [string, number[]][];
  const columns = new Map(lists.map(([key, differences]) => [key, { differences, index: 0, value: 0 }]));
  const readNext = (key: string) => {
    const column = requireDefined(columns.get(key), 'column');
    column.value += column.differences[column.index++] ?? Number.NaN;
    return column.value;
  };
  const restoreIntegers = (parent: Record<string, unknown>) => {
    for (const key of Object.keys(parent)) {
      const item = parent[key];
      if (item === 0) parent[key] = readNext(key);
      else if (typeof item === 'object' && item !== null) restoreIntegers(item as Record<string, unknown>);
    }
    return parent;
  };
  return restoreIntegers(JSON.parse(skeleton));
}
