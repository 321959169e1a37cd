import type { PageMessage } from '../../src/app/live/messages.ts';

/** Downloads a file from the server, authenticating with the token. */
export async function download(
  token: string,
  path: string,
  name: string,
  onError: (failure: Extract<PageMessage, { type: 'done' }>) => void,
): Promise<void> {
  try {
    const response = await fetch(path, { headers: { authorization: `Bearer ${token}` } });
    if (!response.ok) throw new Error(await response.text());
    const link = document.createElement('a');
    link.href = URL.createObjectURL(await response.blob());
    link.download = name;
    link.click();
    URL.revokeObjectURL(link.href);
  } catch (error) {
    onError({ type: 'done', id: -1, ok: false, text: `${name}: ${(error as Error).message}` });
  }
}
