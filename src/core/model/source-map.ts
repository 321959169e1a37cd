// The user's files, and the parts of the lab that their statements define.

/** A line of one of the user's files, as one node runs it. Lines start at 1. */
interface SourceLine {
  readonly node: string;
  readonly file: string;
  readonly line: number;
}

/** A statement that defines a part of the cluster. */
export interface SourceItem extends SourceLine {
  readonly kind: 'service' | 'route' | 'server' | 'check' | 'instance';
  /** The names of the services that depend on it. */
  readonly services: readonly string[];
  /** The node of a server, or of the server that a health check watches. */
  readonly server?: string;
  /** The name of a VRRP instance in the lab. */
  readonly instance?: string;
}

/** A statement that another director does not have in the same form. */
export interface SourceDifference extends SourceLine {
  readonly text: string;
}

/** A value that a node's kernel has been given. */
export interface Assignment {
  /** `address`, `gateway` or the name of a sysctl. */
  readonly name: string;
  readonly value: string;
  /** Set for a gateway that a network file gives to the default route. */
  readonly isDefault?: true;
}

/** A line of a host's folder that makes an assignment at boot. */
export interface SourceAssignment extends SourceLine, Assignment {
  /** Without secrets. */
  readonly text: string;
}

export interface SourceFile {
  readonly path: string;
  /** Without secrets. */
  readonly lines: readonly string[];
}

/** A block whose statements apply only to its own services, such as `backend api`. */
export interface SourceSection extends Omit<SourceLine, 'node'> {
  readonly title: string;
  readonly lastLine: number;
}

export interface SourceMap {
  readonly files: readonly SourceFile[];
  readonly items: readonly SourceItem[];
  readonly sections?: readonly SourceSection[];
  readonly assignments?: readonly SourceAssignment[];
  readonly differences: readonly SourceDifference[];
}
