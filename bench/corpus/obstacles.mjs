// Groups messages that differ only in the names, addresses and numbers of a cluster.

const MAX_PATTERN_LENGTH = 140;

/** In the order in which they apply. */
const PLACEHOLDERS = [
  [/"[^"]*"|'[^' ]+'|`[^`]*`/g, 'NAME'],
  [/\[?\b[\da-f]{1,4}(:[\da-f]{0,4}){2,7}\]?(\/\d+|:\d+)?/gi, 'ADDRESS'],
  [/\b\d+(\.\d+){3}(\/\d+|:\d+)?/g, 'ADDRESS'],
  [/[\w.-]*\/[\w./*-]+(:\d+)*|\b[\w.-]+\.(conf|cfg|cf|sh|nft|yaml)\b(:\d+)*/g, 'FILE'],
  [/\d+(\.\d+)?/g, 'N'],
];

/** Returns a message without what is particular to one cluster. */
function toPattern(message) {
  const pattern = PLACEHOLDERS.reduce((text, [search, placeholder]) => text.replace(search, placeholder), message);
  return pattern.slice(0, MAX_PATTERN_LENGTH);
}

/** Takes `{ name, obstacle }` for each set-up, and returns `{ pattern, names }` for each kind of obstacle, the most frequent first. */
export function rankObstacles(results) {
  const namesByPattern = new Map();
  for (const { name, obstacle } of results) {
    if (!obstacle) continue;
    const pattern = toPattern(obstacle);
    namesByPattern.set(pattern, [...(namesByPattern.get(pattern) ?? []), name]);
  }
  const ranking = [...namesByPattern].map(([pattern, names]) => ({ pattern, names }));
  return ranking.sort((a, b) => b.names.length - a.names.length);
}

/** Returns the first error in what `lab` has printed, on one line. */
export function findFirstError(output) {
  const [, firstError] = /^(?:error|lab): (.*(?:\n {2,}\S.*)*)/m.exec(output) ?? [];
  const text = firstError ?? output.trim().split('\n').at(-1);
  return text.replace(/\s+/g, ' ');
}
