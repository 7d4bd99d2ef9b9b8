#!/bin/sh
# The part of `make install` and `make uninstall` that changes the running system.
# With DESTDIR set, there is no such system, and all commands do nothing.
#
#   start   load the unit and start the daemon, if systemd is running
#   renew   load the unit and restart the daemon, unless somebody has disabled it
#   check   fail if this node is in a swarm
#   halt    stop the daemon
#   stop    the same, and disable the unit
#   purge   remove the node's data, except for what applications have written
set -eu

data=/var/lib/shoal

[ -z "${DESTDIR:-}" ] || exit 0

have_systemd() { [ -d /run/systemd/system ]; }

# in_swarm reports whether this node is in a swarm: it then has a certificate or
# raft data.
in_swarm() {
	for dir in "$data/tls" "$data/raft"; do
		[ -z "$(find "$dir" -type f 2>/dev/null | head -n 1)" ] || return 0
	done
	return 1
}

# daemons lists the processes of daemons that use the data directory, whatever
# binary they run, including deleted ones. It skips test hosts, which have their own
# mount namespaces.
daemons() {
	for proc in /proc/[0-9]*; do
		[ "$(readlink "$proc/ns/mnt" 2>/dev/null)" = "$(readlink /proc/self/ns/mnt)" ] || continue
		case $(readlink "$proc/exe" 2>/dev/null) in
		*/shoal | *"/shoal (deleted)") ;;
		*) continue ;;
		esac
		args=$(tr '\0' ' ' <"$proc/cmdline" 2>/dev/null) || continue
		case $args in
		*" daemon "*"--data-dir $data "* | *" daemon "*"--data-dir=$data "*) ;;
		*" daemon "*--data-dir*) continue ;;
		*" daemon "*) ;;
		*) continue ;;
		esac
		echo "${proc#/proc/}"
	done
}

# holders lists the processes that keep the API's sockets for these daemons.
holders() {
	for proc in /proc/[0-9]*; do
		[ "$(readlink "$proc/ns/mnt" 2>/dev/null)" = "$(readlink /proc/self/ns/mnt)" ] || continue
		args=$(tr '\0' ' ' <"$proc/cmdline" 2>/dev/null) || continue
		case $args in
		*"shoal system sockets $data ") echo "${proc#/proc/}" ;;
		esac
	done
}

# halt ends all daemons, also those that systemd did not start, and what they leave running.
halt() {
	for pid in $(daemons) $(holders); do
		kill "$pid" 2>/dev/null || continue
		tries=0
		while [ -d "/proc/$pid" ]; do
			tries=$((tries + 1))
			if [ "$tries" -gt 300 ]; then
				echo "the daemon (process $pid) does not stop" >&2
				exit 1
			fi
			sleep 0.1
		done
	done
}

# give_back returns /var/run/docker.sock to the engine, if shoal answers there.
give_back() {
	if [ -e /etc/systemd/system/docker.socket.d/shoal.conf ]; then
		"${BINDIR:-/usr/bin}/shoal" --host unix:///run/shoal.sock system docker-socket off
	fi
}

# remove_data removes a data directory, except for what applications have written.
remove_data() {
	# The target of a link may be a disk with other data.
	[ ! -L "$1" ] || echo "Kept $1: it is a link to $(readlink "$1")."
	[ -d "$1" ] && [ ! -L "$1" ] || return 0
	for path in "$1"/* "$1"/.[!.]*; do
		case ${path##*/} in
		projects | projects-volumes | projects-arrivals)
			if [ -n "$(find -H "$path" -type f -print -quit)" ]; then
				echo "Kept $path: it has project files that containers have written."
				continue
			fi
			;;
		esac
		rm -rf "$path"
	done
	rmdir "$1" 2>/dev/null || :
}

case $1 in
start)
	if have_systemd; then
		systemctl daemon-reload
		systemctl enable --quiet shoal.service
		systemctl restart shoal.service
		echo "shoal runs and starts at boot. Next: shoal swarm init"
	else
		echo "shoal is installed. There is no systemd here, so 'shoal swarm init' starts the daemon itself."
	fi
	;;
renew)
	if ! have_systemd; then
		echo "shoal is installed. If its daemon runs, restart it: containers and published ports continue."
		exit 0
	fi
	systemctl daemon-reload
	[ -z "${SHOAL_NO_RESTART:-}" ] || exit 0 # "shoal swarm upgrade" has already started the new daemon
	if systemctl is-enabled --quiet shoal.service || systemctl is-active --quiet shoal.service; then
		systemctl restart shoal.service
	else
		echo "shoal.service is disabled, and stays so. To start it: systemctl enable --now shoal"
	fi
	;;
check)
	if in_swarm; then
		cat >&2 <<-EOT
			This node is still in a swarm, and its data is in $data.
			Leave the swarm first: shoal swarm leave  (on the last manager: shoal swarm leave --force)
		EOT
		exit 1
	fi
	;;
halt)
	give_back
	if have_systemd; then
		systemctl stop shoal.service
	fi
	halt
	;;
stop)
	give_back
	if have_systemd; then
		systemctl disable --quiet --now shoal.service 2>/dev/null || : # it may not be installed
	fi
	halt
	;;
purge)
	remove_data "$data"
	echo "Volumes stay in Docker, with their replicas, restore points and trash: see 'docker volume ls'."
	rm -f /run/shoal.sock /run/docker/plugins/shoal.sock /etc/docker/plugins/shoal.json /etc/needrestart/conf.d/shoal.conf
	if have_systemd; then
		systemctl daemon-reload
	fi
	;;
*)
	echo "usage: $0 start|renew|check|halt|stop|purge" >&2
	exit 2
	;;
esac
