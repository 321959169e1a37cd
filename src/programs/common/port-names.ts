/** The names in services(5) of ports that are commonly balanced. ipvsadm and ldirectord accept them in place of numbers. */
const PORTS: ReadonlyMap<string, number> = new Map(
  Object.entries({
    ftp: 21,
    ssh: 22,
    telnet: 23,
    smtp: 25,
    domain: 53,
    http: 80,
    www: 80,
    pop3: 110,
    ntp: 123,
    imap: 143,
    imap2: 143,
    ldap: 389,
    https: 443,
    syslog: 514,
    submission: 587,
    ldaps: 636,
    imaps: 993,
    pop3s: 995,
    radius: 1812,
    nfs: 2049,
    mysql: 3306,
    sip: 5060,
    postgres: 5432,
    postgresql: 5432,
    amqp: 5672,
    redis: 6379,
    'http-alt': 8080,
    webcache: 8080,
  }),
);

/** Turns `10.0.0.1:http` into `10.0.0.1:80`. Returns any other text unchanged. */
export function resolvePortName(endpoint: string): string {
  return endpoint.replace(/(?<=:)[\w-]+$/, (name) => String(PORTS.get(name) ?? name));
}
