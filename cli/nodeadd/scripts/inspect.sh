# Prints facts about the host as lines of key=value. It changes nothing.
has() { command -v "$1" >/dev/null; }
free() { df -Pk "$1" | awk 'NR == 2 { print $4 }'; }
# The second and fourth columns are the local address and the state, in hexadecimal.
ports() { cat "/proc/net/$1" "/proc/net/${1}6" 2>/dev/null | awk -v s="$2" '$4 == s { sub(/.*:/, "", $2); printf "%s ", $2 }'; }

echo "hostname=$(uname -n)"
echo "system=$(uname -s)"
echo "kernel=$(uname -r)"
# Raspberry Pi OS may run 32-bit packages on a 64-bit kernel.
echo "machine=$(dpkg --print-architecture 2>/dev/null || uname -m)"
echo "boot=$(cat /proc/sys/kernel/random/boot_id)"
[ -d /run/systemd/system ] || exit 0
echo systemd=yes

for manager in apt-get dnf zypper; do
	if has $manager; then
		echo "packages=$manager"
		break
	fi
done
echo "tcp=$(ports tcp 0A)"
echo "udp=$(ports udp 07)"
if systemctl is-active --quiet firewalld; then
	echo firewall=firewalld
elif grep -qs '^ENABLED=yes' /etc/ufw/ufw.conf; then
	echo firewall=ufw
fi

if has dockerd; then
	echo "engine=$(dockerd --version | awk '{ print $3 }' | tr -d ,)"
elif [ -S /var/run/docker.sock ]; then
	echo engine=unknown
elif has dnf && ! has apt-get; then
	# If the query fails, the installation reports the reason. These are the names that docker.sh tries.
	if found=$(timeout 120 dnf -q repoquery moby-engine docker && timeout 120 dnf -q repoquery --whatprovides docker); then
		echo "$found" | grep -v '^podman' | grep -q -e docker -e moby || echo enginepackage=no
	fi
fi
if systemctl is-active --quiet snap.docker.dockerd; then
	echo snap=yes
fi
# A request would start an engine that is stopped, so its files are read instead.
if systemctl is-active --quiet docker && has docker; then
	echo "swarm=$(timeout 30 docker -H unix:///var/run/docker.sock info --format '{{.Swarm.LocalNodeState}}')"
elif [ -e /var/lib/docker/swarm/docker-state.json ]; then
	echo swarm=active
fi

binary=$(systemctl show --property ExecStart --value shoal | sed -n 's/^{ path=\([^ ]*\) .*/\1/p')
[ -x "$binary" ] || binary=$(command -v shoal || :)
if [ -n "$binary" ]; then
	echo "binary=$binary"
	echo "installed=$("$binary" --version | awk '{ print $3 }')"
	if dpkg-query --search "$binary" >/dev/null 2>&1; then
		echo package=deb
		if dpkg-query --show --showformat '${Status}' shoal 2>/dev/null | grep -q '^hold '; then
			echo held=yes
		fi
	elif rpm --query --file "$binary" >/dev/null 2>&1; then
		echo package=rpm
		has rpm2archive || echo rpm2archive=no
	fi
fi
echo "unit=$(systemctl is-active shoal)"

data=$(sed -n 's/^[[:space:]]*SHOAL_DATA_DIR=//p' /etc/default/shoal 2>/dev/null | tail -n 1 | tr -d "\"'\r")
data=${data:-/var/lib/shoal}
if [ -e "$data/node.json" ]; then
	format=$(sed -n 's/.*"Format": *\([0-9][0-9]*\).*/\1/p' "$data/node.json" 2>/dev/null || :)
	echo "format=${format:-1}"
fi
[ -d "$data" ] || data=/var/lib
echo "datadir=$data"
echo "freedata=$(free "$data")"
echo "freeprograms=$(free /usr/lib)"
