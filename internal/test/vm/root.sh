# Makes DIR/disk, an ext4 file system with Debian, systemd and a Docker engine, but without a kernel.
#   root.sh DIR MIRROR
set -eu
dir=$1 mirror=$2
root=$dir/root

DPKG_FORCE=unsafe-io mmdebstrap --mode=root --format=directory --variant=apt \
	--include=systemd-sysv,udev,dbus,kmod,docker.io,apparmor,nftables,iptables,iproute2,curl \
	--dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
	bookworm "$root" "$mirror"

# These files are copies of this machine's. The guest has no name server.
echo guest >"$root/etc/hostname"
echo '127.0.0.1 localhost guest' >"$root/etc/hosts"
: >"$root/etc/resolv.conf"

# Without a machine ID, systemd enables all units at the first boot.
tr -d - </proc/sys/kernel/random/uuid >"$root/etc/machine-id"
mkdir -p "$root/usr/lib/modules"

# These units only take time, which is scarce under emulation. The engine loads its own AppArmor profile.
for unit in apparmor.service apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer e2scrub_all.timer e2scrub_reap.service \
	fstrim.timer getty.target systemd-logind.service; do
	ln -sf /dev/null "$root/etc/systemd/system/$unit"
done

mke2fs -q -t ext4 -E lazy_itable_init=0 -d "$root" "$dir/disk" 3G
rm -rf "$root"
