# Boots a machine, and boots it again whenever it reboots. It runs in the namespaces of a test host.
# $1 is the text of system.sh; the other arguments are those of that script.
#
# A reboot cannot reach the real machine. In a PID namespace other than the initial one, the system call
# reboot(2) only ends the namespace's process 1: with SIGHUP for a restart, and with SIGINT for a halt.
set -eu
system=$1 base=$2 dir=$3 group=$4
shift 4

if ! grep -q shoal-testbed-holder /proc/1/cmdline; then
	echo "machines can only be booted on a test host" >&2
	exit 1
fi

addresses() { ip -o address show dev eth0 scope global | awk '{ print $4 }'; }
own=$(addresses)

# The network namespace outlives the machine, so remove what a kernel would forget.
reset_network() {
	nft 'flush ruleset; add table inet off; add chain inet off in { type filter hook prerouting priority 0; policy drop; }'
	for link in $(ip -o link | awk -F '[:@ ]+' '$2 != "lo" && $2 != "eth0" { print $2 }'); do
		ip link delete "$link" 2>/dev/null || : # it may be gone with its container
	done
	for address in $(addresses | grep -vxF "$own"); do
		ip address delete "$address" dev eth0
	done
	for family in -4 -6; do
		for priority in $(ip $family rule | awk -F : '$1 != 0 && $1 != 32766 && $1 != 32767 { print $1 }'); do
			ip $family rule delete priority "$priority"
		done
		for table in $(ip $family route show table all | sed -n 's/.* table \([0-9][0-9]*\).*/\1/p' | sort -u); do
			ip $family route flush table "$table"
		done
	done
	sleep 2 # other hosts get no answers meanwhile
	conntrack -F
	nft flush ruleset
}

boot=1
while :; do
	status=0
	/bin/sh -c "$system" system "$base" "$dir" "$group/boot$boot" "$@" || status=$?
	[ "$status" = 129 ] || exit "$status" # 128 + SIGHUP
	echo "the machine reboots"
	reset_network
	boot=$((boot + 1))
done
