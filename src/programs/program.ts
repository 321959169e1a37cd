// What lvslab knows about a program: data and pure functions, so that reading a user's files needs no engine.

interface ProgramBase {
  /** Its name in messages, and the key under which a node in a lab file names its files. */
  readonly name: string;
  /** How its makers write its name, if that differs. */
  readonly title?: string;
  /** The usual name of its main file, such as `haproxy.cfg`. */
  readonly fileName: string;
  /** Returns whether a text is one of its files. The first program in the registry that does so reads it. */
  recognizes(text: string): boolean;
}

/** A program that runs VRRP or fills a director's table. */
export interface DirectorProgram extends ProgramBase {
  readonly role: 'director';
}

/** A program that accepts connections and opens its own to the backends. */
export interface ProxyProgram extends ProgramBase {
  readonly role: 'proxy';
}

/** A routing daemon. */
export interface RoutingProgram extends ProgramBase {
  readonly role: 'router';
}

export type Program = DirectorProgram | ProxyProgram | RoutingProgram;
