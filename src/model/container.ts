/** What a container needs, and its limits. */
export interface ContainerNeeds {
  /** All its capabilities: without them every capability is dropped. */
  readonly capabilities: readonly string[];
  readonly devices: readonly string[];
  readonly tmpfs: Readonly<Record<string, string>>;
  /** /proc/sys/net is writable inside: it belongs to the container. The rest of /proc/sys stays read-only. */
  readonly writableNetSysctls: boolean;
  /** Maximum memory in megabytes. */
  readonly memoryMb: number;
}

/** What an image says of itself. */
export interface ImageDetails {
  /** The digest of its configuration: another content has another one. */
  readonly id: string;
  readonly bytes: number;
  /** The processor that it is for, in Go's words: amd64, arm64. */
  readonly arch: string;
  readonly labels: Readonly<Record<string, string>>;
  /** Environment variables of its containers. */
  readonly env: Readonly<Record<string, string>>;
}

/** The part of a container engine that a driver needs to find a custom image. */
export interface ImageInspector {
  /** Returns an image by name or ID, or undefined if the engine does not have it. */
  image(reference: string): Promise<ImageDetails | undefined>;
}
