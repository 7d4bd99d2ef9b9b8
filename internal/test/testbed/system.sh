# Boots a Debian with systemd in the namespaces of a host, and in more of its own.
# $1 is its file system ("/" for a copy of this machine, with its software, but without
# its data and services), $2 a directory for what it writes, $3 its cgroup, $4 its name;
# the rest are directories of the machine that it sees, too.
set -eu
base=$1 dir=$2 group=$3 name=$4
shift 4

# On version 1 of cgroups, each controller has a tree.
for procs in /sys/fs/cgroup/cgroup.procs /sys/fs/cgroup/*/cgroup.procs; do
	[ -e "$procs" ] || continue
	tree=${procs%/cgroup.procs}
	at=$tree
	for part in $(echo "$group" | tr / ' '); do
		mkdir -p "$at/$part"
		for set in cpus mems; do # a new group of cpuset has none
			[ ! -e "$at/cpuset.$set" ] || cat "$at/cpuset.$set" >"$at/$part/cpuset.$set"
		done
		at=$at/$part
	done
	# The daemons of a plain host compete for processors one by one. All machines together would count as a
	# single process, and starve beside a compiler. Let them count as ten.
	top=$tree/$(echo "$group" | cut -d / -f 2)
	[ ! -e "$top/cpu.shares" ] || echo 10240 >"$top/cpu.shares"
	[ ! -e "$top/cpu.weight" ] || echo 1000 >"$top/cpu.weight"
	echo $$ >"$at/cgroup.procs"
	[ "$tree" = /sys/fs/cgroup ] && break
done

mkdir -p "$dir/root" "$dir/upper" "$dir/work" "$dir/docker"
export base dir name
exec unshare --cgroup --mount --pid --uts --ipc --fork /bin/sh -euc '
	[ $$ = 1 ] # only a PID namespace keeps a reboot away from the real machine
	mount --make-rprivate /
	root=$dir/root
	over() { # $1 as it is in the base; what is written there is lost
		mkdir -p "$root$1" "$dir/upper$1" "$dir/work$1"
		mount -t overlay overlay -o "lowerdir=$base$1,upperdir=$dir/upper$1,workdir=$dir/work$1" "$root$1"
	}
	if [ "$base" = / ]; then
		base=
		mount --bind "$root" "$root"
		over /usr
		over /etc
	else
		over ""
	fi
	if [ -z "$base" ] && [ ! -e "$dir/machine-id" ]; then # the first boot of a copy of this machine
		for link in /bin /sbin /lib*; do
			[ ! -L "$link" ] || cp -a "$link" "$root"
		done
		(cd "$root" && mkdir -p proc sys run tmp dev mnt root var/log var/tmp var/lib/dpkg/info var/lib/dpkg/updates && ln -s ../run var/run && : >var/lib/dpkg/status)
		(cd "$root/etc" && rm -rf fstab crypttab docker shoal default/shoal systemd/system)
		mkdir -p "$root/etc/systemd/system/multi-user.target.wants"
		ln -s /lib/systemd/system/docker.service "$root/etc/systemd/system/multi-user.target.wants"
	fi
	mkdir -p "$root/var/lib/docker"
	mount --bind "$dir/docker" "$root/var/lib/docker" # an engine needs a file system for overlays of its own
	mount -t proc proc "$root/proc"
	mount -t sysfs sysfs "$root/sys"
	mount -t tmpfs tmpfs "$root/run"
	mkdir -p "$root/run/systemd/system"
	# The kernel is that of this machine, and the network is already set up.
	for unit in systemd-sysctl systemd-binfmt systemd-modules-load systemd-networkd systemd-networkd-wait-online; do
		ln -s /dev/null "$root/run/systemd/system/$unit.service"
	done
	for unit in mount automount; do # at shutdown, systemd would clear the binary formats of the real machine
		ln -s /dev/null "$root/run/systemd/system/proc-sys-fs-binfmt_misc.$unit"
	done
	# Unlike the system call, this file would reboot the real machine.
	[ ! -e "$root/proc/sysrq-trigger" ] || mount --bind /dev/null "$root/proc/sysrq-trigger"
	cat /proc/sys/kernel/random/uuid >"$dir/boot-id"
	mount --bind "$dir/boot-id" "$root/proc/sys/kernel/random/boot_id"
	mount -t tmpfs tmpfs "$root/tmp"
	for shared; do
		mkdir -p "$root$shared"
		mount --bind "$shared" "$root$shared"
	done
	mount -t tmpfs -o mode=755 tmpfs "$root/dev"
	for node in "null 1 3" "zero 1 5" "full 1 7" "random 1 8" "urandom 1 9" "tty 5 0"; do
		set -- $node
		mknod -m 666 "$root/dev/$1" c "$2" "$3"
	done
	mkdir "$root/dev/pts" "$root/dev/shm" "$root/dev/net"
	mknod -m 666 "$root/dev/net/tun" c 10 200
	mount -t devpts -o newinstance,ptmxmode=666 devpts "$root/dev/pts"
	ln -s pts/ptmx "$root/dev/ptmx"
	mount -t tmpfs tmpfs "$root/dev/shm"
	if [ -e /sys/fs/cgroup/cgroup.procs ]; then
		mount -t cgroup2 cgroup2 "$root/sys/fs/cgroup"
	else
		mount -t tmpfs tmpfs "$root/sys/fs/cgroup"
		for tree in /sys/fs/cgroup/*; do
			[ ! -L "$tree" ] || continue # another name of a tree with several controllers
			tree=$(basename "$tree")
			mkdir -p "$root/sys/fs/cgroup/$tree"
			case $tree in
			unified) mount -t cgroup2 cgroup2 "$root/sys/fs/cgroup/$tree" ;;
			systemd) mount -t cgroup -o none,name=systemd cgroup "$root/sys/fs/cgroup/$tree" ;;
			*) mount -t cgroup -o "$tree" cgroup "$root/sys/fs/cgroup/$tree" ;;
			esac
		done
	fi
	cat /etc/resolv.conf >"$root/etc/resolv.conf"
	[ -e "$dir/machine-id" ] || tr -d - </proc/sys/kernel/random/uuid >"$dir/machine-id"
	cat "$dir/machine-id" >"$root/etc/machine-id" # without it, systemd enables all units
	echo "$name" >"$root/etc/hostname"
	echo "127.0.0.1 localhost $name" >"$root/etc/hosts"
	cd "$root"
	pivot_root . mnt
	umount -l /mnt
	exec env -i container=testbed PATH=/usr/sbin:/usr/bin:/sbin:/bin /sbin/init' system "$@"
