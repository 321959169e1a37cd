/** The privileges, devices and resource limits of a container. */
export interface ContainerRequirements {
  /** Linux capabilities to keep. All others are dropped. */
  readonly capabilities: readonly string[];
  readonly devices: readonly string[];
  readonly tmpfs: Readonly<Record<string, string>>;
  /** Makes the container's own /proc/sys/net writable. The rest of /proc/sys stays read-only. */
  readonly writableNetSysctls: boolean;
  /** Maximum memory in megabytes. */
  readonly memoryMb: number;
}

/** The result of inspecting an image. */
export interface ImageDetails {
  /** The digest of the image configuration. It changes whenever the content does. */
  readonly id: string;
  readonly bytes: number;
  /** CPU architecture in GOARCH form: amd64, arm64. */
  readonly arch: string;
  readonly labels: Readonly<Record<string, string>>;
  /** Environment variables of its containers. */
  readonly env: Readonly<Record<string, string>>;
}

/** The part of a container engine that a driver needs to find a custom image. */
export interface ImageInspector {
  /** Returns an image by name or ID, or undefined if the engine does not have it. */
  inspectImage(reference: string): Promise<ImageDetails | undefined>;
}
