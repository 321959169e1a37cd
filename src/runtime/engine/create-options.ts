import type { ContainerSpec } from './engine.ts';

/** All of /proc/sys except /proc/sys/net, which belongs to the container's own network. */
const NON_NET_SYSCTL_PATHS = ['abi', 'debug', 'dev', 'fs', 'kernel', 'user', 'vm'].map((d) => `/proc/sys/${d}`);

/** The paths that Docker keeps read-only in every container, except /proc/sys/net. */
const READ_ONLY_PATHS = ['/proc/bus', '/proc/fs', '/proc/irq', '/proc/sysrq-trigger', ...NON_NET_SYSCTL_PATHS];

/** podman ignores `ReadonlyPaths`, so unmask /proc/sys and mask everything except net instead. */
const PODMAN_PATHS = ['unmask=/proc/sys', `mask=${NON_NET_SYSCTL_PATHS.join(':')}`];

/**
 * Returns the security options that let a container write to its own /proc/sys/net. The default AppArmor profiles
 * (docker-default, containers-default) deny writes to all of /proc/sys except kernel.shm*, however it is mounted.
 * Everything else they deny is read-only, masked, or requires SYS_ADMIN, which no lab container has.
 */
function getSysctlSecurityOptions({ podman, apparmor }: Pick<EngineTraits, 'podman' | 'apparmor'>): readonly string[] {
  return [...(podman ? PODMAN_PATHS : []), ...(apparmor ? ['apparmor=unconfined'] : [])];
}

/** Process limit per container, well above what any node needs. Guest kernel processes count towards it. */
const MAX_PROCESSES = 1024;

/** Differences between engines that implement the Docker API. */
export interface EngineTraits {
  readonly podman: boolean;
  /** Docker's userns-remap is enabled, so a container has no privileges in another container's network namespace. */
  readonly remapsUsers: boolean;
  /** The host confines containers with AppArmor, as Debian and Ubuntu do. */
  readonly apparmor: boolean;
  /** The OCI runtime to use instead of the engine's default. */
  readonly runtime: string | undefined;
}

/**
 * Builds a least-privilege container creation request, to confine a compromised container to its own network and files.
 */
export function buildCreateOptions(spec: ContainerSpec, { podman, remapsUsers, apparmor, runtime }: EngineTraits) {
  const { needs } = spec;
  // The fabric configures other containers' networks, so it stays in the host user namespace. There it does not own its
  // files or its shared folder, hence DAC_OVERRIDE.
  const useHostUserns = remapsUsers && spec.sharedVolume !== undefined;
  const memoryBytes = needs.memoryMb * 1024 * 1024;
  return {
    ...(spec.name === '' ? {} : { name: spec.name }),
    Image: spec.image,
    // lvslab sets up networking itself. Without NetworkDisabled, the engine needlessly re-executes itself twice per
    // container. It also omits /etc/hosts, which the programs of other images may need.
    ...(spec.network === undefined ? { Hostname: spec.hostname, NetworkDisabled: spec.command !== undefined } : {}),
    ...(spec.command && { Cmd: [...spec.command] }),
    Labels: { ...spec.labels },
    ...(spec.sharedVolume === undefined ? {} : { Volumes: { [spec.sharedVolume]: {} } }),
    HostConfig: {
      ...(runtime === undefined ? {} : { Runtime: runtime }),
      NetworkMode: spec.network === undefined ? 'none' : `container:${spec.network}`,
      ...(spec.pidNamespace === undefined ? {} : { PidMode: `container:${spec.pidNamespace}` }),
      ...(spec.isTemporary && { AutoRemove: true }),
      CapDrop: ['ALL'],
      CapAdd: [...needs.capabilities, ...(useHostUserns ? ['DAC_OVERRIDE'] : [])],
      ...(useHostUserns ? { UsernsMode: 'host' } : {}),
      SecurityOpt: [
        'no-new-privileges',
        ...(needs.writableNetSysctls ? getSysctlSecurityOptions({ podman, apparmor }) : []),
      ],
      PidsLimit: MAX_PROCESSES,
      Memory: memoryBytes,
      MemorySwap: memoryBytes,
      ...(spec.volumesFrom === undefined ? {} : { VolumesFrom: [`${spec.volumesFrom}:ro`] }),
      Devices: needs.devices.map((d) => ({ PathOnHost: d, PathInContainer: d, CgroupPermissions: 'rwm' })),
      Tmpfs: { ...needs.tmpfs },
      ...(!podman && needs.writableNetSysctls ? { ReadonlyPaths: READ_ONLY_PATHS } : {}),
      LogConfig: { Type: 'json-file', Config: { 'max-size': '20m', 'max-file': '2' } },
    },
  };
}
