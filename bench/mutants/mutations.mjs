// Lists the possible mutations of a resolved lab in a deterministic order. Each is a shell command to run in a node,
// with an optional undo command.

const MODE_FLAG = { nat: '-m', fnat: '-m', dr: '-g', tun: '-i' };
const WRONG_MODE_FLAG = { nat: '-g', fnat: '-g', dr: '-m', tun: '-m' };
const formatEndpoint = (address, port) => (address.includes(':') ? `[${address}]:${port}` : `${address}:${port}`);
const toHostCidr = (address) => `${address}/${address.includes(':') ? 128 : 32}`;
const familyFlag = (address) => (address.includes(':') ? '-6' : '-4');

/** Returns the ipvsadm arguments that select a service. */
const serviceArgs = (s) => `${s.protocol === 'tcp' ? '-t' : '-u'} ${formatEndpoint(s.vip, s.port)}`;
const persistenceArgs = (s) => {
  if (!s.persistence) return '';
  const addressBits = s.vip.includes(':') ? 128 : 32;
  const { mask } = s.persistence;
  const bits =
    addressBits === 128 ? mask : [24, 16, 8, 0].map((b) => ((0xffffffff << (32 - mask)) >>> b) & 255).join('.');
  return ` -p ${Math.ceil(s.persistence.timeoutMs / 1000)}${mask < addressBits ? ` -M ${bits}` : ''}`;
};
const schedulerFlags = (s) => (s.hashesPort ? ` -b ${s.scheduler}-port` : '');
const serverArgs = (s, r) => `${serviceArgs(s)} -r ${formatEndpoint(r.address, r.port)}`;
const editService = (s, args) => `ipvsadm -E ${serviceArgs(s)} ${args}`;
const restoreService = (s) => editService(s, `-s ${s.scheduler}${persistenceArgs(s)}${schedulerFlags(s)}`);

function getTableMutations(lab, director) {
  const mutation = (kind, description, apply, undo) => ({ node: director.name, kind, description, apply, undo });
  return [
    mutation(
      'table: timeouts',
      'shorter connection timeouts',
      'ipvsadm --set 60 5 5',
      `ipvsadm --set ${formatTimeouts(lab)}`,
    ),
    mutation('table: extra service', 'an undeclared service', 'ipvsadm -A -f 77 -s rr', 'ipvsadm -D -f 77'),
    ...lab.services.flatMap((s) => [
      ...s.realServers.flatMap((r) => {
        const restoreServer = `ipvsadm -e ${serverArgs(s, r)} ${MODE_FLAG[s.mode]} -w ${r.weight}`;
        return [
          mutation(
            'table: weight',
            `${s.name}: ${r.node} has the wrong weight`,
            `ipvsadm -e ${serverArgs(s, r)} ${MODE_FLAG[s.mode]} -w ${r.weight + 1}`,
            restoreServer,
          ),
          mutation(
            'table: drained',
            `${s.name}: ${r.node} has weight 0`,
            `ipvsadm -e ${serverArgs(s, r)} ${MODE_FLAG[s.mode]} -w 0`,
            restoreServer,
          ),
          mutation(
            'table: method',
            `${s.name}: ${r.node} has the wrong forwarding method`,
            `ipvsadm -e ${serverArgs(s, r)} ${WRONG_MODE_FLAG[s.mode]} -w ${r.weight}`,
            restoreServer,
          ),
          mutation(
            'table: limits',
            `${s.name}: ${r.node} is limited to three connections`,
            `ipvsadm -e ${serverArgs(s, r)} ${MODE_FLAG[s.mode]} -w ${r.weight} -x 3`,
            restoreServer,
          ),
          mutation(
            'table: server gone',
            `${s.name}: ${r.node} is missing`,
            `ipvsadm -d ${serverArgs(s, r)}`,
            `ipvsadm -a ${serverArgs(s, r)} ${MODE_FLAG[s.mode]} -w ${r.weight}`,
          ),
        ];
      }),
      mutation(
        'table: extra server',
        `${s.name}: an undeclared real server`,
        `ipvsadm -a ${serviceArgs(s)} -r ${formatEndpoint(getUnknownAddress(s), s.realServers[0].port)} ${MODE_FLAG[s.mode]} -w 1`,
        `ipvsadm -d ${serviceArgs(s)} -r ${formatEndpoint(getUnknownAddress(s), s.realServers[0].port)}`,
      ),
      mutation(
        'table: scheduler',
        `${s.name}: wrong scheduler`,
        editService(s, `-s ${s.scheduler === 'lc' ? 'rr' : 'lc'}${persistenceArgs(s)}`),
        restoreService(s),
      ),
      mutation(
        'table: persistence',
        `${s.name}: ${s.persistence ? 'no persistence' : 'undeclared persistence'}`,
        editService(s, `-s ${s.scheduler}${s.persistence ? '' : ' -p 60'}${schedulerFlags(s)}`),
        restoreService(s),
      ),
      ...(s.persistence && !s.vip.includes(':')
        ? [
            mutation(
              'table: mask',
              `${s.name}: wrong persistence mask`,
              editService(s, `-s ${s.scheduler} -p ${Math.ceil(s.persistence.timeoutMs / 1000)} -M 255.255.0.0`),
              restoreService(s),
            ),
          ]
        : []),
      ...(['sh', 'mh'].includes(s.scheduler)
        ? [
            mutation(
              'table: hash',
              `${s.name}: ${s.hashesPort ? 'the hash ignores ports' : 'the hash includes ports'}`,
              editService(s, `-s ${s.scheduler}${s.hashesPort ? '' : ` -b ${s.scheduler}-port`}`),
              restoreService(s),
            ),
          ]
        : []),
      ...(s.protocol === 'udp'
        ? [
            mutation(
              'table: one-packet',
              `${s.name}: one-packet scheduling`,
              editService(s, `-s ${s.scheduler} -o`),
              restoreService(s),
            ),
          ]
        : []),
      mutation('table: service gone', `${s.name} is not in the table`, `ipvsadm -D ${serviceArgs(s)}`),
    ]),
  ];
}

const getUnknownAddress = (s) => (s.realServers[0].address.includes(':') ? '2001:db8:ffff::9' : '203.0.113.99');
const formatTimeouts = ({ timeouts }) =>
  timeouts
    ? [timeouts.tcpMs, timeouts.finMs, timeouts.udpMs].map((ms) => Math.ceil(ms / 1000)).join(' ')
    : '900 120 300';

/** Creates a mutation that sets sysctls and restores their previous values on undo. */
function createSysctlMutation(node, kind, description, values) {
  const backupPath = '/run/mutant.sysctl';
  const names = Object.keys(values).join(' ');
  const set = Object.entries(values)
    .map(([name, value]) => `${name}=${value}`)
    .join(' ');
  return {
    node,
    kind,
    description,
    apply: `sysctl ${names} > ${backupPath} && sysctl -q -w ${set}`,
    undo: `sysctl -q -p ${backupPath}`,
  };
}

const forAllInterfaces = (node, name, value) =>
  Object.fromEntries(
    ['all', ...node.interfaces.map((i) => i.name)].map((dev) => [`net.ipv4.conf.${dev}.${name}`, value]),
  );

/** Returns the network mutations that apply to any node. */
function getNetworkMutations(lab, node) {
  const mutation = (kind, description, apply, undo) => ({
    node: node.name,
    kind,
    description: `${node.name}: ${description}`,
    apply,
    undo,
  });
  const links = [...node.interfaces, ...node.devices];
  return [
    ...node.routes.map((r) => {
      const ipFlag = familyFlag(r.to === 'default' ? (r.via ?? '') : r.to);
      const deviceSpec = r.dev ? ` dev ${r.dev}` : '';
      const routeSpec = `${r.to}${r.via ? ` via ${r.via}` : deviceSpec}`;
      return mutation(
        'route gone',
        `no route to ${r.to}`,
        `ip ${ipFlag} route del ${r.via || r.dev ? routeSpec : `blackhole ${r.to}`}`,
        `ip ${ipFlag} route replace ${r.via || r.dev ? routeSpec : `blackhole ${r.to}`}`,
      );
    }),
    ...links.flatMap((l) => [
      mutation(
        'mtu',
        `${l.name} has a reduced MTU`,
        `[ $(cat /sys/class/net/${l.name}/mtu) = 1500 ] && ip link set ${l.name} mtu ${hasIpv6(lab) ? 1280 : 600}`,
        `ip link set ${l.name} mtu 1500`,
      ),
      mutation('link down', `${l.name} is down`, `ip link set ${l.name} down`),
      ...(l.addresses.length > 0 && node.interfaces.includes(l)
        ? [
            mutation(
              'mac',
              `${l.name} has the wrong MAC address`,
              `ip link set ${l.name} address 02:00:00:00:be:ef`,
              `ip link set ${l.name} address ${l.mac}`,
            ),
          ]
        : []),
      ...l.addresses.map((a) =>
        mutation(
          'address gone',
          `${l.name} is missing ${a.address}`,
          `ip addr del ${a.address}/${a.prefix} dev ${l.name}`,
        ),
      ),
    ]),
    mutation(
      'loss',
      'drops some incoming packets',
      'nft "add table inet mut; add chain inet mut in { type filter hook prerouting priority -300; }; add rule inet mut in meta l4proto { tcp, udp } numgen inc mod 7 0 drop"',
      'nft delete table inet mut',
    ),
    mutation(
      'filter',
      'a firewall drops all incoming TCP and UDP',
      'nft "add table inet mut; add chain inet mut in { type filter hook prerouting priority -300; }; add rule inet mut in meta l4proto { tcp, udp } drop"',
      'nft delete table inet mut',
    ),
  ];
}

const hasIpv6 = (lab) => lab.segments.some((s) => s.subnets.some((n) => n.includes(':')));

/** Returns the director mutations that do not involve the service table. */
function getDirectorMutations(lab, node) {
  const mutation = (kind, description, apply, undo) => ({
    node: node.name,
    kind,
    description: `${node.name}: ${description}`,
    apply,
    undo,
  });
  const vips = [...new Set(lab.services.map((s) => s.vip))];
  const findDeviceCommand = (address) => `D=$(ip -o addr show to ${toHostCidr(address)} | awk 'NR==1{print $2}')`;
  const forwards = lab.services.some((s) => s.mode === 'nat' || s.mode === 'fnat') || lab.snat.length > 0;
  const conf = '/etc/keepalived/keepalived.conf';
  const keepalivedMutation = (kind, description, expression) =>
    mutation(
      kind,
      description,
      `cp ${conf} /run/mutant.conf && sed -i '${expression}' ${conf} && ! cmp -s ${conf} /run/mutant.conf && kill -HUP $(cat /run/keepalived.pid 2>/dev/null || pgrep -o keepalived) && sleep 2`,
      `cp /run/mutant.conf ${conf} && kill -HUP $(pgrep -o keepalived) && sleep 3`,
    );
  const interfaces = [
    ...new Set([
      ...node.lips.map((l) => l.interface),
      ...lab.snat.filter((r) => r.director === node.name).map((r) => r.out),
    ]),
  ];
  return [
    ...vips.flatMap((vip) => [
      mutation(
        'vip gone',
        `is missing VIP ${vip}`,
        `${findDeviceCommand(vip)}; [ -n "$D" ] && ip addr del ${toHostCidr(vip)} dev $D`,
        undefined,
      ),
      ...(lab.vrrp.length > 0
        ? [
            mutation(
              'vip twice',
              `has VIP ${vip} regardless of VRRP state`,
              `[ -z "$(ip -o addr show to ${toHostCidr(vip)})" ] && ip addr add ${toHostCidr(vip)} dev lo`,
              `ip addr del ${toHostCidr(vip)} dev lo`,
            ),
          ]
        : []),
    ]),
    ...node.lips.map((l) =>
      mutation(
        'lip gone',
        `is missing LIP ${l.address}`,
        `ip addr del ${toHostCidr(l.address)} dev ${l.interface}`,
        `ip addr add ${toHostCidr(l.address)} dev ${l.interface}`,
      ),
    ),
    ...interfaces.flatMap((iface) => [
      mutation('translation gone', `does not translate on ${iface}`, `tc qdisc del dev ${iface} clsact`),
      mutation('translation half', `does not translate back on ${iface}`, `tc filter del dev ${iface} ingress`),
    ]),
    ...(forwards
      ? [
          createSysctlMutation(
            node.name,
            'forwarding',
            `${node.name}: does not forward`,
            hasIpv6(lab)
              ? { 'net.ipv4.ip_forward': 0, 'net.ipv6.conf.all.forwarding': 0 }
              : { 'net.ipv4.ip_forward': 0 },
          ),
        ]
      : []),
    createSysctlMutation(
      node.name,
      'redirects',
      `${node.name}: sends redirects`,
      forAllInterfaces(node, 'send_redirects', 1),
    ),
    createSysctlMutation(
      node.name,
      'rp_filter',
      `${node.name}: uses strict reverse path filtering`,
      forAllInterfaces(node, 'rp_filter', 1),
    ),
    ...(lab.services.some((s) => s.mode === 'tun')
      ? [
          createSysctlMutation(node.name, 'pmtu_disc', `${node.name}: does not report the tunnel MTU`, {
            'net.ipv4.vs.pmtu_disc': 0,
          }),
        ]
      : []),
    ...lab.services
      .flatMap((s) =>
        s.realServers.map((r) => {
          const iface = node.interfaces.find((i) =>
            lab.nodes.find((n) => n.name === r.node).interfaces.some((o) => o.segment === i.segment),
          );
          return (
            iface &&
            mutation(
              'neighbour',
              `has a wrong MAC address for ${r.node}`,
              `ip neigh replace ${r.address} lladdr 02:00:00:00:be:ef dev ${iface.name} nud permanent`,
              `ip neigh del ${r.address} dev ${iface.name}`,
            )
          );
        }),
      )
      .filter(Boolean),
    mutation('keepalived stopped', 'keepalived is stopped', 'svc stop keepalived', undefined),
    mutation('keepalived killed', 'keepalived is killed: the table stays', 'killall -KILL keepalived', undefined),
    mutation('keepalived hung', 'keepalived hangs', 'killall -STOP keepalived', 'killall -CONT keepalived'),
    ...(lab.vrrp.some((v) => v.members.some((m) => m.node === node.name))
      ? [
          keepalivedMutation('vrrp id', 'wrong virtual router ID', 's/virtual_router_id .*/virtual_router_id 250/'),
          keepalivedMutation(
            'vrrp priority',
            'the highest or the lowest priority',
            node.name === lab.vrrp[0].members[0].node ? 's/priority .*/priority 2/' : 's/priority .*/priority 250/',
          ),
          keepalivedMutation('vrrp advert', 'the advert interval is 4 s', 's/advert_int .*/advert_int 4/'),
          keepalivedMutation('vrrp password', 'wrong password', 's/auth_pass .*/auth_pass wrong/'),
          keepalivedMutation('vrrp address', 'the instance is missing an address', '/virtual_ipaddress {/{n;d}'),
          keepalivedMutation(
            'vrrp preemption',
            'preemption is disabled',
            's/^\\( *\\)state MASTER/\\1state BACKUP\\n\\1nopreempt/',
          ),
        ]
      : []),
    ...(lab.services.some((s) => s.health)
      ? [
          keepalivedMutation('check interval', 'the health check interval is 60 s', 's/delay_loop .*/delay_loop 60/'),
          keepalivedMutation('check port', 'wrong health check port', 's/connect_port .*/connect_port 9/'),
          keepalivedMutation('check retries', 'a failed server is removed late', 's/^\\( *\\)retry .*/\\1retry 60/'),
          keepalivedMutation('inhibit', 'inhibit_on_failure is disabled', 's/inhibit_on_failure//'),
        ]
      : []),
  ];
}

function getRealServerMutations(lab, node) {
  const mutation = (kind, description, apply, undo) => ({
    node: node.name,
    kind,
    description: `${node.name}: ${description}`,
    apply,
    undo,
  });
  const services = lab.services.filter((s) => s.realServers.some((r) => r.node === node.name));
  const directReturnServices = services.filter((s) => s.mode === 'dr' || s.mode === 'tun');
  const vips = [...new Set(directReturnServices.map((s) => s.vip))];
  const http = services.some((s) => s.app === 'http' && s.protocol === 'tcp');
  const udp = services.some((s) => s.app === 'http' && s.protocol === 'udp');
  const conf = '/etc/nginx/nginx.conf';
  const nginxMutation = (kind, description, expression) =>
    mutation(
      kind,
      description,
      `sed -i.mutant '${expression}' ${conf} && ! cmp -s ${conf} ${conf}.mutant && nginx -s reload && sleep 0.3`,
      `mv ${conf}.mutant ${conf} && nginx -s reload && sleep 0.3`,
    );
  return [
    ...(http
      ? [mutation('program stopped', 'nginx is stopped', 'svc stop nginx', 'svc start nginx && sleep 0.3')]
      : []),
    ...(http
      ? [
          mutation(
            'long packets lost',
            'drops packets larger than 1000 bytes',
            "nft 'add table inet long; add chain inet long out { type filter hook output priority 0; }; add rule inet long out meta length > 1000 drop'",
            'nft delete table inet long',
          ),
        ]
      : []),
    ...(udp
      ? [mutation('program stopped', 'answer is stopped', 'svc stop answer', 'svc start answer && sleep 0.3')]
      : []),
    ...(services.some((s) => s.app === 'mysql')
      ? [mutation('program stopped', 'mariadbd is stopped', 'svc stop mariadbd', 'svc start mariadbd && sleep 3')]
      : []),
    ...(http
      ? [
          nginxMutation(
            'another answers',
            'responds with the wrong server name',
            `s/"server":"${node.name}"/"server":"impostor"/`,
          ),
          nginxMutation('error answered', 'responds with an error', 's/return 200 ./return 503 "" ;#/'),
        ]
      : []),
    ...vips.map((vip) =>
      mutation(
        'vip gone',
        `is missing VIP ${vip}`,
        `D=$(ip -o addr show to ${toHostCidr(vip)} | awk 'NR==1{print $2}'); echo $D > /run/mutant.dev; ip addr del ${toHostCidr(vip)} dev $D`,
        `ip addr add ${toHostCidr(vip)} dev $(cat /run/mutant.dev)`,
      ),
    ),
    ...(directReturnServices.some((s) => !s.vip.includes(':'))
      ? [
          createSysctlMutation(node.name, 'arp_ignore', `${node.name}: answers ARP for any address`, {
            ...forAllInterfaces(node, 'arp_ignore', 0),
            'net.ipv4.conf.lo.arp_ignore': 0,
          }),
          createSysctlMutation(node.name, 'arp_announce', `${node.name}: uses any source address in ARP requests`, {
            ...forAllInterfaces(node, 'arp_announce', 0),
            'net.ipv4.conf.lo.arp_announce': 0,
          }),
        ]
      : []),
    ...(directReturnServices.some((s) => s.mode === 'tun')
      ? [
          mutation(
            'tunnel down',
            'its tunnel is down',
            directReturnServices.some((s) => s.vip.includes(':'))
              ? 'ip link set ip6tnl0 down'
              : 'ip link set tunl0 down',
            undefined,
          ),
          createSysctlMutation(node.name, 'rp_filter', `${node.name}: uses strict reverse path filtering`, {
            'net.ipv4.conf.all.rp_filter': 1,
          }),
        ]
      : []),
    ...services
      .filter((s) => s.mode === 'nat' || s.mode === 'fnat')
      .slice(0, 1)
      .map((s) =>
        mutation(
          'vip taken',
          `has the director's VIP ${s.vip}`,
          `ip addr add ${toHostCidr(s.vip)} dev lo`,
          `ip addr del ${toHostCidr(s.vip)} dev lo`,
        ),
      ),
  ];
}

/** Builds a vtysh command that applies lines to FRR's running configuration. */
const vtysh = (...lines) => `vtysh ${['configure terminal', ...lines].map((l) => `-c '${l}'`).join(' ')}`;
const toSeconds = (ms) => ms / 1000;

/** Mutates the running OSPF daemon without changing its configuration files. */
function getOspfMutations(lab, node, domain) {
  const mutation = (kind, description, apply, undo) => ({
    node: node.name,
    kind,
    description: `${node.name}: ${description}`,
    apply,
    undo,
  });
  const isIpv6 = domain.family === 6;
  const [link, router] = isIpv6 ? ['ipv6 ospf6', 'router ospf6'] : ['ip ospf', 'router ospf'];
  const { name: iface } = node.interfaces.find((i) => domain.segments.includes(i.segment));
  const vip = lab.services.find((s) => domain.services.includes(s.name)).vip;
  const announced = isIpv6
    ? ['interface lo', `ipv6 ospf6 area ${domain.area}`]
    : [router, `network ${toHostCidr(vip)} area ${domain.area}`];
  /** Changes an interval and waits for the mismatch to bring the adjacency down. */
  const timerMutation = (timerName, mutatedSeconds, originalMs) =>
    mutation(
      `ospf ${timerName}`,
      `wrong ${timerName} interval`,
      `${vtysh(`interface ${iface}`, `${link} ${timerName}-interval ${mutatedSeconds}`)} && sleep ${toSeconds(domain.deadIntervalMs) + 2}`,
      vtysh(`interface ${iface}`, `${link} ${timerName}-interval ${toSeconds(originalMs)}`),
    );
  const setSpfThrottle = (delayMs, maxMs) => vtysh(router, `timers throttle spf ${delayMs} ${maxMs} ${maxMs}`);
  return [
    mutation('ospf stopped', 'OSPF is stopped', `svc stop ${isIpv6 ? 'ospf6d' : 'ospfd'}`, undefined),
    timerMutation('hello', 7, domain.helloIntervalMs),
    timerMutation('dead', 60, domain.deadIntervalMs),
    ...(domain.routers.includes(node.name)
      ? [
          mutation(
            'ospf throttle',
            'the SPF delay is four times the configured throttle',
            setSpfThrottle(4 * domain.throttleMs, 4 * domain.throttleMs),
            setSpfThrottle(0, domain.throttleMs),
          ),
        ]
      : []),
    ...(domain.members.includes(node.name)
      ? [
          mutation(
            'ospf announcement',
            `${vip} is not announced`,
            `${vtysh(announced[0], `no ${announced[1]}`)} && sleep 1`,
            vtysh(...announced),
          ),
        ]
      : []),
  ];
}

/** Mutates the running BGP daemon. */
function getBgpMutations(lab, node, domain) {
  const mutation = (kind, description, apply, undo) => ({
    node: node.name,
    kind,
    description: `${node.name}: ${description}`,
    apply,
    undo,
  });
  const isMember = domain.members.includes(node.name);
  const router = `router bgp ${isMember ? domain.as : domain.peer}`;
  const others = isMember ? domain.routers : domain.members;
  const neighbour = lab.nodes
    .filter((n) => others.includes(n.name))
    .flatMap((n) => n.interfaces)
    .filter((o) => domain.segments.includes(o.segment) && node.interfaces.some((i) => i.segment === o.segment))
    .flatMap((o) => o.addresses.map((a) => a.address))
    .find((address) => familyFlag(address) === `-${domain.family}`);
  const vip = lab.services.find((s) => domain.services.includes(s.name)).vip;
  const unicast = `address-family ipv${domain.family} unicast`;
  const setNeighbour = (line) => vtysh(router, `neighbor ${neighbour} ${line}`);
  const unsetNeighbour = (line) => vtysh(router, `no neighbor ${neighbour} ${line}`);
  /** A new hold time only takes effect after a session reset. */
  const setTimers = (times) => `${setNeighbour(`timers ${times}`)} && vtysh -c 'clear bgp ${neighbour}' && sleep 4`;
  return [
    mutation('bgp stopped', 'BGP is stopped', 'svc stop bgpd', undefined),
    mutation(
      'bgp session',
      `no session with ${neighbour}`,
      `${setNeighbour('shutdown')} && sleep 1`,
      unsetNeighbour('shutdown'),
    ),
    mutation(
      'bgp hold time',
      'wrong hold time',
      setTimers('1 3'),
      setTimers(`${toSeconds(domain.keepaliveMs)} ${toSeconds(domain.holdTimeMs)}`),
    ),
    ...(isMember
      ? [
          mutation(
            'bgp pace',
            'advertises changes every 30 s',
            setNeighbour('advertisement-interval 30'),
            setNeighbour('advertisement-interval 0'),
          ),
          mutation(
            'bgp announcement',
            `${vip} is not announced`,
            `${vtysh(router, unicast, `no network ${toHostCidr(vip)}`)} && sleep 1`,
            vtysh(router, unicast, `network ${toHostCidr(vip)}`),
          ),
          mutation(
            'bgp last choice',
            'graceful shutdown is enabled',
            `${vtysh(router, 'bgp graceful-shutdown')} && sleep 1`,
            vtysh(router, 'no bgp graceful-shutdown'),
          ),
        ]
      : []),
  ];
}

/** Mutates the BFD sessions that routers use to monitor directors at a negotiated interval. */
function getBfdMutations(node, { name, bfd, members }) {
  const mutation = (kind, description, apply, undo) => ({
    node: node.name,
    kind,
    description: `${node.name}: ${description}`,
    apply,
    undo,
  });
  const [direction, description] = members.includes(node.name) ? ['transmit', 'sends'] : ['receive', 'expects packets'];
  const setBfdInterval = (ms) => `${vtysh('bfd', `profile ${name}`, `${direction}-interval ${ms}`)} && sleep 2`;
  return [
    mutation('bfd stopped', 'bfdd is stopped', 'svc stop bfdd', undefined),
    mutation(
      'bfd timers',
      `${description} four times less often`,
      setBfdInterval(4 * bfd.intervalMs),
      setBfdInterval(bfd.intervalMs),
    ),
  ];
}

/** Returns mutations for routers, switches and any node that runs FRR. */
function getRoutingMutations(lab, node) {
  const participatesIn = (domain) => [...domain.members, ...domain.routers].includes(node.name);
  const domains = [...lab.ospf, ...(lab.bgp ?? [])].filter(participatesIn);
  return [
    ...(node.kind === 'switch' && node.interfaces.some((i) => i.addresses.length > 0)
      ? [
          createSysctlMutation(
            node.name,
            'forwarding',
            `${node.name}: does not forward`,
            hasIpv6(lab)
              ? { 'net.ipv4.ip_forward': 0, 'net.ipv6.conf.all.forwarding': 0 }
              : { 'net.ipv4.ip_forward': 0 },
          ),
        ]
      : []),
    ...domains.flatMap((domain) => [
      ...('as' in domain ? getBgpMutations(lab, node, domain) : getOspfMutations(lab, node, domain)),
      ...(domain.bfd ? getBfdMutations(node, domain) : []),
    ]),
  ];
}

/** Per lab. Mutations of the same kind are very similar. */
const MAX_PER_KIND = 2;

/** Returns up to MAX_PER_KIND mutations of each kind, spread across the lab's nodes and services. */
export function listMutations(lab) {
  const all = lab.nodes.flatMap((node) => [
    ...(node.kind === 'director' && lab.services.length > 0 ? getTableMutations(lab, node) : []),
    ...(node.kind === 'director' ? getDirectorMutations(lab, node) : []),
    ...(lab.services.some((s) => s.realServers.some((r) => r.node === node.name))
      ? getRealServerMutations(lab, node)
      : []),
    ...getRoutingMutations(lab, node),
    ...getNetworkMutations(lab, node),
  ]);
  return [...groupByKind(all)].flatMap(([kind, mutations]) =>
    sampleEvenly(mutations, MAX_PER_KIND).map((m) => ({
      lab: lab.name,
      id: `${lab.name}/${m.node}/${kind}/${m.description}`,
      ...m,
    })),
  );
}

function groupByKind(all) {
  const kinds = new Map();
  for (const m of all) kinds.set(m.kind, [...(kinds.get(m.kind) ?? []), m]);
  return kinds;
}

/** Returns `n` elements of a list, including the first and the last. */
export function sampleEvenly(list, n) {
  if (list.length <= n) return list;
  return Array.from({ length: n }, (_, i) => list[Math.round((i * (list.length - 1)) / (n - 1))]);
}
