#!/bin/sh
# After a removal. Only "apt purge" removes the node's data.
set -eu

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

case "${1:-}" in
purge)
	remove_data /var/lib/shoal
	echo "Volumes stay in Docker, with their replicas, restore points and trash: see 'docker volume ls'."
	rm -f /etc/systemd/system/multi-user.target.wants/shoal.service
	;;
esac
case "${1:-}" in
remove | purge | 0)
	# An engine that starts would wait for a driver that is no longer there.
	rm -f /run/shoal.sock /run/docker/plugins/shoal.sock /etc/docker/plugins/shoal.json
	rm -f /etc/needrestart/conf.d/shoal.conf
	[ ! -d /run/systemd/system ] || systemctl daemon-reload
	;;
esac
