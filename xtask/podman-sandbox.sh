#!/bin/sh
# Runs a command where podman, buildah and `docker` work, and where nothing that they do outlasts the command. It needs root.
#   target/clients/podman/sandbox COMMAND [ARGUMENT]...
# The command gets network, mount and process namespaces of its own. Its network has only loopback and the containers.
set -eu

if [ $$ != 1 ]; then
    exec unshare --net --mount --pid --mount-proc --kill-child sh "$0" "$@"
fi

tools=$(dirname "$(readlink -f "$0")")
export PATH="/run/bin:$PATH:/usr/sbin:/sbin"

# The unpacked packages appear where they expect to be installed.
mount -t overlay -o "lowerdir=$tools/usr:/usr" overlay /usr
for folder in /run /var/lib /var/tmp /dev/shm; do
    mount -t tmpfs tmpfs $folder
done
mkdir -p /run/etc/upper /run/etc/work /run/lock /run/bin
mount -t overlay -o lowerdir=/etc,upperdir=/run/etc/upper,workdir=/run/etc/work overlay /etc
rm -rf /etc/containers /etc/hosts /etc/resolv.conf
mkdir /etc/containers
echo '127.0.0.1 localhost' > /etc/hosts
echo 'nameserver 127.0.0.1' > /etc/resolv.conf
echo '{"default": [{"type": "insecureAcceptAnything"}]}' > /etc/containers/policy.json
cat > /etc/containers/storage.conf << 'END'
[storage]
driver = "overlay"
graphroot = "/var/lib/containers/storage"
runroot = "/run/containers/storage"
END
cat > /etc/containers/containers.conf << 'END'
[containers]
cgroups = "no-conmon"
default_ulimits = []
log_driver = "k8s-file"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
lock_type = "file"
pull_policy = "never"
runtime = "runc"
[network]
network_backend = "netavark"
END
# For the commands of documents. `docker compose` needs `podman system service unix:///run/docker.sock`.
cat > /run/bin/docker << 'END'
#!/bin/sh
[ "$1" = compose ] || exec podman "$@"
shift
DOCKER_HOST=unix:///run/docker.sock exec "${HOLDFAST_TEST_COMPOSE:-docker-compose}" "$@"
END
printf '#!/bin/sh\nexec "$@"\n' > /run/bin/sudo
chmod +x /run/bin/*
ip link set lo up
# A bridge takes the lowest MAC address of its ports, so a new container can change it. Unless the bridge announces that, the older
# containers lose their gateway and their name server until their ARP entries expire.
echo 1 > /proc/sys/net/ipv4/conf/default/arp_notify

status=0
"$@" || status=$?
# Processes and mounts end with the namespaces. Control groups are the machine's, so podman has to remove them.
if [ -d /run/libpod ]; then
    podman rm --all --force --time 0 > /dev/null || true
fi
exit $status
