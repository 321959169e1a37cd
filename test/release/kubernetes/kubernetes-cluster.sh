#!/bin/sh
# Runs a two-machine Kubernetes cluster on this host.
# Usage: kubernetes-cluster.sh run FOLDER PROGRAMS PLUGINS | join FOLDER PROGRAMS PLUGINS | down FOLDER
# PROGRAMS is a PATH with etcd and Kubernetes, and PLUGINS is the CNI plugin folder. `run` starts the control plane
# machine (10.214.0.1) and `join` the second one (10.214.0.2). Each has private PID, mount and network namespaces, so
# killing it stops everything inside. FOLDER/kubeconfig appears once the cluster is ready.
set -eu
net=lvskube first=10.214.0.1 cgroups=/lvskube
tunables="vm.overcommit_memory kernel.panic kernel.panic_on_oops kernel.keys.root_maxkeys kernel.keys.root_maxbytes"

start() { # NAME COMMAND...
  name=$1
  shift
  "$@" > "$folder/$name.log" 2>&1 &
}

# connect NETNS NUMBER: assigns a machine's address. The kubelet discovers it through the default route.
connect() {
  ip -n "$1" addr add "10.214.0.$2/24" dev eth0
  ip -n "$1" link set lo up
  ip -n "$1" link set eth0 up
  ip -n "$1" route add default via 10.214.0.254 dev eth0
}

# enter NETNS ARG...: re-executes this script in new namespaces. Uses nsenter because `ip netns exec` hides cgroups.
enter() {
  inside=$1
  shift
  exec nsenter --net="/run/netns/$inside" unshare --mount --propagation private --pid --fork --kill-child --mount-proc sh "$0" "$@"
}

# isolate_machine NUMBER: sets up a private folder, cgroups, /run and /var/log.
isolate_machine() {
  folder=$shared/machine$1
  for hierarchy in /sys/fs/cgroup /sys/fs/cgroup/*/; do
    [ ! -f "$hierarchy/cgroup.procs" ] || mkdir -p "$hierarchy$cgroups$1"
  done
  mkdir -p "$folder/run" "$folder/log"
  mount --rbind "$folder/run" /run
  mount --bind "$folder/log" /var/log
}

# start_kubelet NUMBER PLUGINS: starts containerd and the kubelet.
start_kubelet() {
  cat > "$folder/containerd.toml" << END
version = 2
root = "$folder/containerd"
state = "/run/containerd"
[grpc]
address = "/run/containerd.sock"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "lvslab-test/support:1"
restrict_oom_score_adj = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "$2"
conf_dir = "$folder/cni"
[plugins."io.containerd.grpc.v1.cri".registry]
config_path = "$folder/registries"
END
  mkdir -p "$folder/cni" "$folder/registries/_default"
  echo '[host."http://'$first':5000"]' > "$folder/registries/_default/hosts.toml"
  cat > "$folder/cni/test.conflist" << END
{ "cniVersion": "1.0.0", "name": "test", "plugins": [{ "type": "bridge", "bridge": "cni0", "isGateway": true, "ipam": {
  "type": "host-local", "dataDir": "/run/cni", "ranges": [[{ "subnet": "10.216.$1.0/24" }]], "routes": [{ "dst": "0.0.0.0/0" }] } }] }
END
  cat > "$folder/kubelet.yaml" << END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: cgroupfs
cgroupRoot: $cgroups$1
failSwapOn: false
makeIPTablesUtilChains: false
nodeLeaseDurationSeconds: 8
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
containerRuntimeEndpoint: unix:///run/containerd.sock
evictionHard: { memory.available: 1Mi, nodefs.available: 1%, imagefs.available: 1% }
END
  start containerd containerd --config "$folder/containerd.toml"
  # The kubelet exits if it cannot reach its runtime.
  timeout 60 sh -c 'until [ -S /run/containerd.sock ]; do sleep 0.1; done'
  start kubelet kubelet --config "$folder/kubelet.yaml" --kubeconfig "$shared/config" --root-dir "$folder/kubelet" \
    --hostname-override "machine$1" --node-ip "10.214.0.$1"
}

case $1 in
run)
  ip netns add $net
  ip netns add ${net}2
  ip -n $net link add name eth0 type veth peer name eth0 netns ${net}2
  connect $net 1
  connect ${net}2 2
  ip -n $net route add 10.216.2.0/24 via 10.214.0.2
  # shellcheck disable=SC2086 # word splitting is intended
  sysctl $tunables > "$2/sysctls"
  enter $net inside "$2" "$3" "$4"
  ;;
join) enter ${net}2 second "$2" "$3" "$4" ;;
second)
  shared=$2
  export PATH="$3:$PATH"
  isolate_machine 2
  start_kubelet 2 "$4"
  wait
  ;;
inside)
  shared=$2
  export PATH="$3:$PATH"
  isolate_machine 1
  openssl genrsa -out "$folder/key" 2048 2> /dev/null
  echo 'test,admin,1,system:masters' > "$folder/tokens"
  cat > "$shared/config" << END
apiVersion: v1
kind: Config
clusters: [{ name: test, cluster: { server: 'https://$first:6443', insecure-skip-tls-verify: true } }]
users: [{ name: admin, user: { token: test } }]
contexts: [{ name: test, context: { cluster: test, user: admin } }]
current-context: test
END
  start etcd etcd --data-dir "$folder/etcd" --unsafe-no-fsync
  start apiserver kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir "$folder/certificates" \
    --service-account-issuer https://test --service-account-key-file "$folder/key" \
    --service-account-signing-key-file "$folder/key" --token-auth-file "$folder/tokens" --allow-privileged \
    --service-cluster-ip-range 10.215.0.0/24 --advertise-address $first --kubelet-preferred-address-types InternalIP \
    --disable-admission-plugins ServiceAccount
  until kubectl --kubeconfig "$shared/config" get --raw /readyz > /dev/null 2>&1; do sleep 0.2; done
  # Mark an unresponsive machine as down after 15 s instead of 50 s.
  start manager kube-controller-manager --kubeconfig "$shared/config" --leader-elect=false \
    --node-monitor-period 2s --node-monitor-grace-period 15s
  start scheduler kube-scheduler --kubeconfig "$shared/config" --leader-elect=false
  start_kubelet 1 "$4"
  cp "$shared/config" "$shared/ready"
  mv "$shared/ready" "$shared/kubeconfig"
  wait
  ;;
down)
  [ ! -f "$2/sysctls" ] || sysctl -q -p "$2/sysctls"
  for name in $net ${net}2; do ip netns del "$name" 2> /dev/null || true; done
  find /sys/fs/cgroup -depth -type d -path "*${cgroups}[12]*" -exec rmdir {} + 2> /dev/null || true
  ;;
esac
