import type { PageMessage } from '../../src/live/data.ts';

/** Downloads a file from the server, authenticating with the token. */
export async function download(
  token: string,
  path: string,
  name: string,
  tell: (failed: Extract<PageMessage, { type: 'done' }>) => void,
): Promise<void> {
  try {
    const answer = await fetch(path, { headers: { authorization: `Bearer ${token}` } });
    if (!answer.ok) throw new Error(await answer.text());
    const link = document.createElement('a');
    link.href = URL.createObjectURL(await answer.blob());
    link.download = name;
    link.click();
    URL.revokeObjectURL(link.href);
  } catch (error) {
    tell({ type: 'done', id: -1, ok: false, text: `${name}: ${(error as Error).message}` });
  }
}
