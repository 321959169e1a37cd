/** Labels that identify everything that lvslab creates. */
export const LABEL = {
  /** The running copy's name; on every container. */
  lab: 'lvslab.lab',
  /** The node's name; empty on the fabric. */
  node: 'lvslab.node',
  kind: 'lvslab.kind',
  /** The kernel that the node was created for. */
  kernel: 'lvslab.kernel',
  /** On nodes: the token by which the fabric identifies the node. */
  token: 'lvslab.token',
  /** On a node: ID of the fabric that it was created for. */
  fabric: 'lvslab.fabric',
  /** On the fabric: the creator, in words. */
  by: 'lvslab.by',
  /** On the fabric: the resolved lab, so that a running lab needs no file. */
  definition: 'lvslab.definition',
  /** On images: digest of the folder from which it was built. */
  digest: 'lvslab.digest',
  /** On images: the tag of the image on which it was built. */
  on: 'lvslab.on',
  /** On images: programs of the user's own are part of it. */
  own: 'lvslab.own',
  /** On images: the version of the User-Mode Linux package, and whether it is the proven one. */
  uml: 'lvslab.uml',
  /** On images: their programs, each a line with its version. */
  software: 'lvslab.software',
  /** On the stages of a build, which are no images for use: the build that left them (`ARG BUILD` of the Dockerfiles). */
  build: 'lvslab.build',
} as const;
