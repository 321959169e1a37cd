/** Returns whether a string is a percentage above 0 and at most 100, such as `5%`. */
export function isPercentage(text: string): boolean {
  const value = /^(\d+(?:\.\d+)?)%$/.exec(text)?.[1];
  return value !== undefined && Number(value) > 0 && Number(value) <= 100;
}
