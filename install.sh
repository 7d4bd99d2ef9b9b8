#!/bin/sh
# Installs or upgrades shoal from a release. It is safe to run again. The script fetches and verifies the release;
# on a node, the release's binary then installs itself.
# Nothing runs before the last line, so an incomplete download of this script does nothing.
set -eu

# "make release RELEASE_URL=..." sets this in the published copy.
default_url=''

usage() {
	cat <<'EOT'
Usage: install.sh [OPTIONS] [URL|DIRECTORY]

Install shoal from the base URL or the directory of a release. On Linux, this
installs and starts the daemon, and requires root. On macOS, it installs the client.

Options:
  --key FILE          Verify the release's signature with this public key
  --client            Install only the command, into /usr/local/bin if that is
                      writable, and into ~/.local/bin otherwise
  --prefix DIRECTORY  Install only the command, into DIRECTORY/bin
  --allow-downgrade   Replace a newer version
EOT
}

say() { printf '%s\n' "$*"; }
warn() { say "Warning: $*" >&2; }
have() { command -v "$1" >/dev/null 2>&1; }

fail() {
	say "Error: $*" >&2
	exit 1
}

bad_usage() {
	say "Error: $*; see install.sh --help" >&2
	exit 2
}

parse_arguments() {
	from='' key='' prefix='' client=false allow_downgrade=false
	while [ $# -gt 0 ]; do
		argument=$1
		shift
		case $argument in
		--key=* | --prefix=*) set -- "${argument%%=*}" "${argument#*=}" "$@" ;;
		--key)
			[ -n "${1:-}" ] || bad_usage "--key needs a file"
			key=$1
			shift
			;;
		--prefix)
			[ -n "${1:-}" ] || bad_usage "--prefix needs a directory"
			prefix=$1 client=true
			shift
			;;
		--client) client=true ;;
		--allow-downgrade) allow_downgrade=true ;;
		-h | --help)
			usage
			exit 0
			;;
		-*) bad_usage "unknown option $argument" ;;
		'') bad_usage "the URL or directory is empty" ;;
		*)
			[ -z "$from" ] || bad_usage "unexpected argument $argument"
			from=$argument
			;;
		esac
	done
}

# choose_source prefers a release beside this script to the published URL. In a pipe, $0 is the shell.
choose_source() {
	if [ -z "$from" ] && [ "${0##*/}" = install.sh ]; then
		here=$(dirname "$0")
		if [ -f "$here/release.json" ]; then
			from=$here
		elif [ -f "$here/go.mod" ] && [ -f "$here/dist/release.json" ]; then
			from=$here/dist
		fi
	fi
	from=${from:-$default_url}
	from=${from#file://}
	case $from in
	'') bad_usage "give the URL or the directory of a release, or build one with \"make release\"" ;;
	http://* | https://*) from=${from%/} ;;
	*) [ -d "$from" ] || fail "$from is neither a directory nor an http or https URL" ;;
	esac
	from_without_password=$(say "$from" | sed 's|://[^/]*@|://|')
}

choose_platform() {
	case $(uname -s) in
	Linux) os=linux ;;
	Darwin) os=darwin client=true ;;
	MINGW* | MSYS* | CYGWIN*) fail "on Windows, unpack shoal.exe from the release's .zip file into a directory in PATH" ;;
	*) fail "the operating system $(uname -s) is not supported" ;;
	esac
	case $(uname -m) in
	x86_64 | amd64) arch=amd64 rpm_arch=x86_64 ;;
	aarch64 | arm64) arch=arm64 rpm_arch=aarch64 ;;
	armv7* | armv8l) arch=armv7 rpm_arch=armv7hl ;;
	*) fail "the architecture $(uname -m) is not supported: shoal is built for amd64, arm64 and armv7" ;;
	esac
}

choose_client_target() {
	if [ -z "$prefix" ]; then
		prefix=/usr/local
		[ -w /usr/local/bin ] || [ -w /usr/local ] || prefix=$HOME/.local
	fi
	case $prefix in
	/*) ;;
	*) prefix=$PWD/$prefix ;;
	esac
	target=${prefix%/}/bin/shoal
	[ ! -e "$prefix/lib/systemd/system/shoal.service" ] || fail "$target belongs to the installed daemon: choose another --prefix"
	[ ! -L "$target" ] || fail "$target is a link, which a package manager may own: remove it, or choose another --prefix"
	[ ! -d "$target" ] || fail "$target is a directory"
}

choose_node_target() {
	[ "$(id -u)" = 0 ] || fail "installing the daemon requires root: use sudo, or --client for only the command"
	target=/usr/bin/shoal
	# systemd prefers this unit, and would go on running the old binary.
	unit=/usr/local/lib/systemd/system/shoal.service
	[ ! -e $unit ] || fail "shoal was installed with \"make install\": upgrade it that way, or first remove $unit and /usr/local/bin/shoal"
}

# download copies a file of the release into the work directory.
download() {
	case $from in
	http://*) redirects=http,https ;;
	https://*) redirects=https ;;
	*)
		cp -- "$from/$1" "$work/$1"
		return
		;;
	esac
	if have curl; then
		curl --fail --silent --show-error --globoff --location --proto-redir "=$redirects" --retry 2 \
			--connect-timeout 30 --speed-limit 1 --speed-time 60 --output "$work/$1" "$from/$1"
	elif have wget; then
		wget -q -T 60 -O "$work/$1" "$from/$1"
	else
		fail "downloading requires curl or wget"
	fi
}

checksum() {
	if have sha256sum; then
		sha256sum <"$1"
	elif have shasum; then
		shasum -a 256 <"$1"
	else
		fail "verifying checksums requires sha256sum or shasum"
	fi
}

# fetch downloads a file and verifies its checksum.
fetch() {
	expected=$(awk -v name="$1" '$2 == name { print $1 }' "$work/SHA256SUMS")
	[ -n "$expected" ] || fail "the release at $from_without_password has no $1"
	download "$1" || fail "cannot get $1 from $from_without_password"
	actual=$(checksum "$work/$1")
	[ "${actual%% *}" = "$expected" ] || fail "$1 is corrupt: its checksum is ${actual%% *}, but SHA256SUMS has $expected"
}

verify_signature() {
	have openssl || fail "verifying the signature requires openssl"
	cat -- "$key" >"$work/key" || fail "cannot read --key $key"
	openssl pkey -pubin -in "$work/key" -noout 2>/dev/null || fail "--key $key is not a public key in PEM format"
	download SHA256SUMS.sig || fail "cannot get the signature (SHA256SUMS.sig) from $from_without_password"
	openssl dgst -sha256 -verify "$work/key" -signature "$work/SHA256SUMS.sig" "$work/SHA256SUMS" >/dev/null 2>&1 ||
		fail "the signature of SHA256SUMS is invalid: the release was signed with another key, or was changed"
	say "The release's signature is valid."
}

read_release() {
	download SHA256SUMS || fail "cannot get SHA256SUMS from $from_without_password"
	if [ -n "$key" ]; then
		verify_signature
	else
		warn "without --key, only checksums are verified, not the publisher's signature"
	fi
	fetch release.json
	version=$(sed -n 's/.*"Version": *"\([0-9][0-9.]*\).*/\1/p' "$work/release.json")
	[ -n "$version" ] || fail "release.json has no Version"
}

# is_older reports whether the first version is lower than the second.
is_older() { [ "$(printf '%s\n' "$1" "$2" | sort -t . -k 1,1n -k 2,2n -k 3,3n | tail -n 1)" != "$1" ]; }

# A version that prints a commit instead of a number is older than any release that this script installs.
check_downgrade() {
	installed=$("$target" --version 2>/dev/null | sed -n 's/^shoal version \([0-9]*\.[0-9]*\.[0-9]*\).*/\1/p')
	! is_older "$version" "$installed" || $allow_downgrade ||
		fail "shoal $installed is installed, which is newer than $version: use --allow-downgrade to replace it"
}

is_installed() { [ -x "$target" ] && [ "$(checksum "$1")" = "$(checksum "$target")" ]; }

# unpack fetches a package or an archive, and unpacks it into the directory $tree.
unpack() {
	file=$1
	fetch "$file"
	mkdir -p "$tree"
	case $file in
	*.deb) dpkg-deb --extract "$work/$file" "$tree" ;;
	*.rpm) if have rpm2archive; then rpm2archive - | tar -xzf - -C "$tree"; else rpm2cpio - | (cd "$tree" && cpio -id --quiet); fi ;;
	*) tar -xzf - -C "$tree" ;;
	esac <"$work/$file"
}

check_binary() { "$1" --version >/dev/null || fail "the binary in $file does not run on this machine"; }

install_client() {
	tree=$work/tree
	unpack "shoal-$version-$os-$arch.tar.gz"
	binary=$tree/usr/bin/shoal
	[ $os = linux ] || binary=$tree/shoal
	if is_installed "$binary"; then
		say "shoal $version is already installed as $target."
		return
	fi
	# The binary is tried beside the target. Renaming it is atomic, and does not disturb running processes.
	mkdir -p "${target%/*}"
	staged=$(mktemp "$target.XXXXXX") || fail "cannot write to ${target%/*}"
	cp "$binary" "$staged"
	chmod 755 "$staged"
	check_binary "$staged"
	mv -f "$staged" "$target"
	say "Installed shoal $version as $target."
}

# install_node chooses the file for the package manager that manages this system. Another one may merely be installed.
install_node() {
	# The binary runs in this directory, and /tmp may forbid running programs.
	staged=$(mktemp -d /usr/lib/shoal-install.XXXXXX) || fail "cannot write to /usr/lib"
	tree=$staged
	if rpm --query --quiet shoal 2>/dev/null || rpm --query --quiet rpm 2>/dev/null; then
		unpack "shoal-$version-1.$rpm_arch.rpm"
		source=$work/$file
	elif dpkg-query --status dpkg >/dev/null 2>&1; then
		# dpkg's architecture may differ from the kernel's, as on 32-bit Raspberry Pi OS.
		unpack "shoal_${version}_$(dpkg --print-architecture).deb"
		source=$work/$file
	else
		unpack "shoal-$version-$os-$arch.tar.gz"
		source=$tree
	fi
	check_binary "$tree/usr/bin/shoal"
	"$tree/usr/bin/shoal" system install "$source"
	if [ -d /run/systemd/system ] && ! systemctl is-active --quiet shoal; then
		warn "the daemon is not running. To start it: systemctl enable --now shoal"
	fi
	have dockerd || have docker || warn "a node needs Docker Engine, which is not installed. On Debian and Ubuntu: apt install docker.io"
}

check_path() {
	if ! have shoal; then
		warn "${target%/*} is not in PATH"
	elif ! is_installed "$(command -v shoal)"; then
		warn "the command \"shoal\" runs another build, $(command -v shoal): remove that file, or change PATH"
	fi
}

main() {
	umask 022
	PATH=$PATH:/usr/sbin:/sbin # dpkg needs these, and "su" leaves them out
	parse_arguments "$@"
	choose_source
	choose_platform
	if $client; then choose_client_target; else choose_node_target; fi

	staged=''
	work=$(mktemp -d)
	trap 'rm -rf "$work" ${staged:+"$staged"}' EXIT
	trap 'exit 1' HUP INT TERM
	read_release
	check_downgrade
	if $client; then install_client; else install_node; fi
	check_path
}

{ main "$@" </dev/null; }
