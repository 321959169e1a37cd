/** A line of a container's log. `timeUs` is on the engine's wall clock. */
interface LogLine {
  readonly timeUs: number;
  readonly text: string;
}

const WHOLE_SECOND_STAMPS = /\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(Z|[+-]\d\d:\d\d) /g;

/**
 * Podman 5.4 truncates timestamps to seconds, so the time of arrival places a line within its second. It also stamps each part
 * of a line that was written in several.
 */
function parseLogLine(stamp: string, text: string, arrivalUs: number): LogLine {
  const stampUs = 1000 * Date.parse(stamp) + Number(/\.\d{3}(\d{3})/.exec(stamp)?.[1] ?? 0);
  if (stamp.includes('.')) return { timeUs: stampUs, text };
  const timeUs = Math.min(Math.max(arrivalUs, stampUs), stampUs + 999_999);
  return { timeUs, text: text.replaceAll(WHOLE_SECOND_STAMPS, '') };
}

/** Remembers how far a log with timestamps has been read, because the engine always sends it from its start. */
export class LogCursor {
  #stamp = '';
  #linesWithStamp = 0;

  /** Returns a parser for one pass over the log. It returns undefined for a line of an earlier pass, or one without a timestamp. */
  createParser(): (line: string, arrivalUs: number) => LogLine | undefined {
    const knownStamp = this.#stamp;
    let knownLines = this.#linesWithStamp;
    return (line, arrivalUs) => {
      const [, stamp = '', text = ''] = /^(\d{4}-\S+) (.*?)\r?$/s.exec(line) ?? [];
      const parsed = parseLogLine(stamp, text, arrivalUs);
      if (Number.isNaN(parsed.timeUs) || stamp < knownStamp || (stamp === knownStamp && knownLines-- > 0))
        return undefined;
      if (stamp > this.#stamp) [this.#stamp, this.#linesWithStamp] = [stamp, 0];
      if (stamp === this.#stamp) this.#linesWithStamp++;
      return parsed;
    };
  }
}
