export const renderHaproxy = (frontend = '', backend = '', bind = '10.40.0.100:80') => `global
  chroot /var/lib/haproxy
  log /dev/log local0
  user proxy
defaults
  mode http
frontend web
  bind ${bind}
  ${frontend}
  default_backend app
backend app
  ${backend}
  server one 10.40.0.21:8080 check
  server two 10.40.0.22:8080 check # server three 10.40.0.23:8080
`;

export const renderNginx = (server = '', upstream = '') => `events {}
http {
  upstream app {
    ${upstream}
    server 10.40.0.21:8080;
    server 10.40.0.22:8080 fail_timeout=30s; # server 10.40.0.23;
  }
  server {
    ${server}
    location / { proxy_pass http://app; }
  }
}
`;
