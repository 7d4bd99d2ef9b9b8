# Replaces the package sources of the Debian in $1 with a directory inside it, because test hosts cannot
# reach a mirror. The directory has the packages that the other arguments name, and their dependencies.
set -eu
root=$1
shift
mkdir -p "$root/srv/packages/partial"
cd "$root/srv/packages"

fetch() {
	apt-get -qq -y -o Dir::State::status="$root/var/lib/dpkg/status" -o Dir::State::extended_states="$PWD/extended" \
		-o Dir::Cache::archives="$PWD" -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= \
		-o APT::Sandbox::User=root -o Debug::NoLocking=1 -o APT::Install-Recommends=0 --download-only install "$@"
}
fetch "$@" || { apt-get -qq update && fetch "$@"; }

for deb in *.deb; do
	file=${deb%%_*}.deb # apt would decode the percent signs in a version
	mv "$deb" "$file"
	dpkg-deb --field "$file"
	printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n\n' "$file" "$(stat -c %s "$file")" "$(sha256sum "$file" | cut -d ' ' -f 1)"
done >Packages
rm -f "$root"/etc/apt/sources.list.d/*
echo 'deb [trusted=yes] file:/srv/packages ./' >"$root/etc/apt/sources.list"
echo force-unsafe-io >"$root/etc/dpkg/dpkg.cfg.d/testbed"
