#!/bin/sh
# Installs missing tools for building, testing and the demo, on Debian and its
# derivatives; elsewhere it lists what to install. Arguments name further programs,
# whose packages have the same names, or are named too: PROGRAM=PACKAGE.
set -eu

# Each line has a required file, then the packages that may provide it, of which the
# first available one is installed. Test hosts start their own Docker engines, so the
# machine's need not run.
wanted='dockerd docker.io
docker docker-cli docker.io
docker-registry docker-registry
docker-compose docker-compose
nft nftables
ip iproute2
iptables iptables
conntrack conntrack
/usr/bin/busybox busybox-static
ps procps
curl curl
git git
openssl openssl
cc tcc gcc
/usr/lib/python3/dist-packages/docker/__init__.py python3-docker'

for extra in "$@"; do
	wanted="$wanted
${extra%=*} ${extra#*=}"
done

PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin

missing() {
	echo "$wanted" | while read -r file packages; do
		command -v "$file" >/dev/null 2>&1 || [ -f "$file" ] || echo "$packages"
	done
}

"$(dirname "$0")/check-go.sh"

need=$(missing)
[ -n "$need" ] || exit 0

if ! command -v apt-get >/dev/null 2>&1; then
	echo "setup: please install these (Debian's names):" >&2
	echo "$need" >&2
	exit 1
fi
if [ "$(id -u)" != 0 ]; then
	echo "setup: run as root, or install these yourself:" >&2
	echo "$need" >&2
	exit 1
fi

export DEBIAN_FRONTEND=noninteractive
apt-get update -qq
install=$(echo "$need" | while read -r packages; do
	for package in $packages; do
		# The candidate is "(none)" if the package is known but not available.
		if apt-cache policy "$package" | grep -q 'Candidate: [^(]'; then
			echo "$package"
			break
		fi
	done
done | sort -u | tr '\n' ' ')
echo "setup: installing $install"
# shellcheck disable=SC2086 # a list of words
apt-get install -qq -y --no-install-recommends $install >/dev/null

need=$(missing)
if [ -n "$need" ]; then
	echo "setup: still missing after the installation:" >&2
	echo "$need" >&2
	exit 1
fi
