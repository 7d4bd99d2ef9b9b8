#!/bin/sh
# Installs the binary $1 as a client below the prefix $2. It runs in the top folder of a clone, also on macOS.
set -eu
binary=$1 prefix=${2:-}

fail() {
	echo "Error: $*" >&2
	exit 1
}

is_writable() { [ -w "$1" ] || { [ ! -e "$1" ] && [ -w "${1%/*}" ]; }; }

case $prefix in
'') if is_writable /usr/local/bin && is_writable /usr/local/share; then prefix=/usr/local; else prefix=$HOME/.local; fi ;;
\~ | \~/*) prefix=$HOME${prefix#?} ;; # zsh does not expand PREFIX=~/tools.
/*) ;;
*) prefix=$PWD/$prefix ;;
esac
root=${DESTDIR:-}${prefix%/}
target=$root/bin/shoal
[ ! -e "$root/lib/systemd/system/shoal.service" ] || fail "$target belongs to the installed daemon: run \"make install\", or choose another PREFIX"
[ ! -L "$target" ] || fail "$target is a link, which a package manager may own: remove it, or choose another PREFIX"

umask 022
mkdir -p "$root/bin" "$root/share/shoal"
install -m 0755 "$binary" "$target"
# "shoal node add" follows this link to build the binary for servers of another platform.
rm -f "$root/share/shoal/source"
ln -s "$PWD" "$root/share/shoal/source"

echo "Installed $target."
if [ -z "${DESTDIR:-}" ] && [ "$(command -v shoal || :)" != "$target" ]; then
	echo "To use it, run this line, and add it to your shell's profile:"
	echo "    export PATH=\"$root/bin:\$PATH\""
fi
