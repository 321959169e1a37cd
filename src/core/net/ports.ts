/** Linux gives ports from here on to sockets that only send (ip_local_port_range in ip(7)). */
export const FIRST_EPHEMERAL_PORT = 32_768;
