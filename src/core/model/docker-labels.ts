/** Labels that identify everything that lvslab creates. */
export const LABEL = {
  /** On every container: the name of the lab instance. */
  lab: 'lvslab.lab',
  /** The node's name; empty on the fabric. */
  node: 'lvslab.node',
  kind: 'lvslab.kind',
  /** The kernel that the node was created for. On the fabric: the one for its netem hops. */
  kernel: 'lvslab.kernel',
  /** On nodes: the token by which the fabric identifies the node. */
  token: 'lvslab.token',
  /** On a node: ID of the fabric that it was created for. */
  fabric: 'lvslab.fabric',
  /** On the fabric: a description of who created the lab. */
  createdBy: 'lvslab.by',
  /** On the fabric: the resolved lab, so that a running lab needs no file. */
  definition: 'lvslab.definition',
  /** On a helper container whose `definition` replaces that of the fabric: the number of the edit, starting at 1. */
  revision: 'lvslab.revision',
  /** On the containers of a guest with virtual time: the name of the lab in it. */
  guest: 'lvslab.guest',
  /** On nodes: the tag of the image. */
  image: 'lvslab.image',
  /** On images: digest of the folder from which it was built. */
  digest: 'lvslab.digest',
  /** On images: the tag of the parent image. */
  parent: 'lvslab.on',
  /** On images: set if the image contains user-supplied programs. */
  custom: 'lvslab.own',
  /** On images: the version of the User-Mode Linux package, and whether it is the tested version. */
  uml: 'lvslab.uml',
  /** On images: the installed programs and their versions, one per line. */
  software: 'lvslab.software',
  /** On intermediate build stages: the ID of the build (`ARG BUILD` in the Dockerfiles). */
  build: 'lvslab.build',
} as const;
