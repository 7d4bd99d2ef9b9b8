# Installs Docker from the distribution. $1 is the package manager.
exec >&2 </dev/null
case $1 in
apt-get)
	# A new server often runs apt itself, and "apt-get update" does not wait for the lock. If one source
	# stays broken, another may still have the package.
	for _ in 1 2 3 4 5 6; do
		apt-get -qq update && break
		sleep 5
	done
	packages="docker.io ca-certificates"
	# On a kernel with AppArmor, the engine starts no container without its tools.
	if grep -qs Y /sys/module/apparmor/parameters/enabled; then
		packages="$packages apparmor"
	fi
	apt-get -qq -y -o DPkg::Lock::Timeout=300 --no-remove install $packages
	;;
dnf)
	# On RHEL, the name "docker" would install Podman's emulation.
	dnf -q -y install moby-engine || dnf -q -y --exclude podman-docker install docker
	;;
zypper)
	zypper --quiet --non-interactive install docker
	;;
esac
