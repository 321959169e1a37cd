# Starts D-Bus and firewalld before the node's other programs, as systemd would.
mkdir -p /run/dbus
rm -f /run/dbus/system_bus_socket
dbus-daemon --system --nopidfile
setsid -f firewalld --nofork --nopid --log-target console
timeout 50 sh -c 'until nft list chain inet firewalld filter_IN_public > /dev/null 2>&1; do sleep 0.5; done'
