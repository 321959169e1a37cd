/** Lists of ipvsadm arguments, and the table that they make: `PROTOCOL VIP SCHEDULER PERSISTENCE/MASK` and its servers. */
export const IPVSADM_RULES: readonly (readonly [rules: string, table: string])[] = [
  ['-At 10.9.0.1:80 -s rr; -at 10.9.0.1:80 -r 10.9.0.11:80 -g', 'tcp 10.9.0.1:80 rr -; 10.9.0.11:80 Route 1'],
  [
    '-A -t 10.9.0.1:80 --scheduler=wrr --persistent=60; -a -t 10.9.0.1:80 -r 10.9.0.11 -mw3; -a -t 10.9.0.1:80 -r 10.9.0.12:81 --masquerading --weight=5',
    'tcp 10.9.0.1:80 wrr 60/32; 10.9.0.11:80 Masq 3; 10.9.0.12:81 Masq 5',
  ],
  [
    '-Au 10.9.0.1:53 -p -M 255.255.255.0 -ssh; -au 10.9.0.1:53 -r10.9.0.11 -i -w 100000',
    'udp 10.9.0.1:53 sh 360/24; 10.9.0.11:53 Tunnel 100000',
  ],
  [
    '-A -t [fd09::1]:80 -p60 -M 64; -a -t [fd09::1]:80 -r [fd09::11]:80',
    'tcp [fd09::1]:80 wlc 60/64; [fd09::11]:80 Route 1',
  ],
  [
    '-At 10.9.0.1:http; -at 10.9.0.1:80 -mr 10.9.0.11:http-alt; -at 10.9.0.1:www -r 10.9.0.12',
    'tcp 10.9.0.1:80 wlc -; 10.9.0.11:8080 Masq 1; 10.9.0.12:80 Route 1',
  ],
  ['-A -t 10.9.0.1:80; -a -t 10.9.0.1:80 -r 10.9.0.11:8080 -g', 'tcp 10.9.0.1:80 wlc -; 10.9.0.11:80 Route 1'],
  [
    '-A -t 10.9.0.1:80 -s rr -p 9; -a -t 10.9.0.1:80 -r 10.9.0.11 -m -w 2; -E -t 10.9.0.1:80 -s lc; -e -t 10.9.0.1:80 -r 10.9.0.11 -w 7',
    'tcp 10.9.0.1:80 lc -; 10.9.0.11:80 Route 7',
  ],
  [
    '-At 10.9.0.2:80; -C; -At 10.9.0.3:80; -At 10.9.0.1:80; -Dt 10.9.0.3:80; -at 10.9.0.1:80 -mr 10.9.0.11:81; -at 10.9.0.1:80 -mr 10.9.0.12; -dt 10.9.0.1:80 -r 10.9.0.11:81',
    'tcp 10.9.0.1:80 wlc -; 10.9.0.12:80 Masq 1',
  ],
];

/** Turns rules into a script. */
export function toIpvsadmScript(rules: string): string {
  return rules.replaceAll(/^|; /g, '\nipvsadm ');
}
