/** Returns whether a text is a share such as `5%`, above 0 and at most 100. */
export function isShare(text: string): boolean {
  const value = /^(\d+(?:\.\d+)?)%$/.exec(text)?.[1];
  return value !== undefined && Number(value) > 0 && Number(value) <= 100;
}
