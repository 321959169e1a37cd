// Six working pairs of directors. `render` returns the files of director 1 or 2, and `requests` are the witness's.
const VIP = '10.40.0.100';

const renderInstance = (n, lines = '') => `vrrp_instance FRONT {
  state BACKUP
  interface eth0
  virtual_router_id 40
  priority ${200 - 50 * n}
  advert_int 1
  authentication {
    auth_type PASS
    auth_pass k7Qm2xWp
  }
  virtual_ipaddress {
    ${VIP}/24
${lines}  }
}
`;

const renderTracking = (n) => `vrrp_script alive {
  script "/usr/bin/curl -fsm 1 http://127.0.0.1:8404/healthz"
  interval 1
  fall 2
}
${renderInstance(n, '  }\n  track_script {\n    alive\n')}`;

const renderVirtualServer = (kind, network, port, check) => `virtual_server ${VIP} 80 {
  delay_loop 1
  lb_algo wrr
  lb_kind ${kind}
  protocol TCP
${[1, 2]
  .map(
    (i) => `  real_server ${network}.2${i} ${port} {
    weight ${i}
    ${check}
      connect_timeout 1
      delay_before_retry 1
    }
  }
`,
  )
  .join('')}}
`;

const HTTP_GET = 'HTTP_GET {\n      url {\n        path /health\n        status_code 200\n      }';

const renderHaproxy = (mode, sections) => `global
  maxconn 1000
defaults
  mode ${mode}
  timeout connect 1s
  timeout client 30s
  timeout server 30s
  option redispatch
frontend health
  mode http
  bind 127.0.0.1:8404
  monitor-uri /healthz
${sections}`;

const renderServers = (port) => [1, 2].map((i) => `  server s${i} 10.40.0.2${i}:${port} check inter 500ms\n`).join('');

const HAPROXY_TCP = `listen app
  bind ${VIP}:80
  balance roundrobin
${renderServers(8080)}`;

const HAPROXY_HTTP = `frontend www
  bind ${VIP}:80
  acl api hdr(host) api.test api2.test
  acl versioned path_beg /v1 /v2
  http-request deny if { path_beg /admin }
  http-request redirect location /new if { path /old }
  use_backend api if api || versioned
  default_backend shop
backend shop
  balance roundrobin
  option httpchk GET /health
${renderServers(8080)}backend api
  balance roundrobin
${renderServers(9000)}`;

const renderUpstream = (name, port) =>
  `  upstream ${name} {\n${[1, 2].map((i) => `    server 10.40.0.2${i}:${port} fail_timeout=5s;\n`).join('')}  }\n`;

const NGINX = `events {}
http {
  proxy_connect_timeout 500ms;
${renderUpstream('shop', 8080)}${renderUpstream('api', 9000)}  server {
    listen 80;
    server_name shop.test;
    location / {
      proxy_pass http://shop;
    }
    location /admin {
      return 403;
    }
    location /old {
      return 301 /new;
    }
  }
  server {
    listen 80;
    server_name api.test api2.test;
    location / {
      proxy_pass http://api;
    }
  }
  server {
    listen 127.0.0.1:8404;
    return 200;
  }
}
`;

const renderFrr = (n) => `interface eth0
 ip address 10.41.0.1${n}/24
router bgp 64512
 bgp router-id 10.41.0.1${n}
 neighbor 10.41.0.1 remote-as 64513
 neighbor 10.41.0.1 timers 1 3
 address-family ipv4 unicast
  network 192.0.2.53/32
  neighbor 10.41.0.1 route-map OUT out
 exit-address-family
ip prefix-list VIPS seq 5 permit 192.0.2.53/32
route-map OUT permit 10
 match ip address prefix-list VIPS
`;

const SITES = ['api.test/', 'api2.test/', ...['', 'v1', 'v2', 'admin', 'old'].map((path) => `shop.test/${path}`)];

const withProxy = (file, text) => (n) => ({ 'keepalived.conf': renderTracking(n), [file]: text });

export const PAIRS = [
  {
    name: 'lvs-nat',
    render: (n) => ({
      'keepalived.conf':
        renderInstance(n, '    10.50.0.1/24 dev eth1\n') + renderVirtualServer('NAT', '10.50.0', 8080, HTTP_GET),
    }),
  },
  {
    name: 'lvs-dr',
    render: (n) => ({ 'keepalived.conf': renderInstance(n) + renderVirtualServer('DR', '10.40.0', 80, 'TCP_CHECK {') }),
  },
  { name: 'haproxy-tcp', render: withProxy('haproxy.cfg', renderHaproxy('tcp', HAPROXY_TCP)) },
  { name: 'haproxy-http', render: withProxy('haproxy.cfg', renderHaproxy('http', HAPROXY_HTTP)), requests: SITES },
  { name: 'nginx', render: withProxy('nginx.conf', NGINX), requests: SITES },
  { name: 'bgp', render: (n) => ({ 'frr.conf': renderFrr(n) }), vip: '192.0.2.53', faults: ['kill:lb1'] },
].map((pair) => ({ vip: VIP, requests: ['shop.test/'], faults: ['kill:lb1', 'kill:rs1'], ...pair }));
