# Takes the place of install.sh for releases up to 0.4.0, whose binary cannot install itself. If the new daemon does
# not stay up, the previous binary is put back. This is one script, so that it finishes even if the connection is lost.
directory=$1 kind=$2 prefix=$3
binary=$prefix/bin/shoal
exec >&2 </dev/null
cd "$directory"
# The script of an interrupted command may still be running.
exec 9<"$prefix/bin"
flock --wait 600 9

# A running binary cannot be overwritten, and a crash must not leave half a file.
replace() { mkdir -p "${2%/*}" && cp --preserve=mode "$1" "$2.new" && sync "$2.new" && mv -f "$2.new" "$2"; }

install_archive() {
	sed -i "s|/usr/bin/shoal|$binary|" usr/lib/systemd/system/shoal.service || return
	for file in $(find usr -type f); do
		replace "$file" "$prefix/${file#usr/}" || return
	done
	systemctl daemon-reload && systemctl restart shoal
}
# The packages restart the daemon themselves.
install_deb() {
	# apt does not wait for the lock of its download directory, so it gets a directory of its own.
	mkdir -p archives/partial
	apt-get -qq -y -o DPkg::Lock::Timeout=300 -o Dir::Cache::Archives="$directory/archives" \
		--no-remove --no-install-recommends --reinstall --allow-downgrades install ./shoal.deb
}
install_rpm() { rpm --upgrade --replacepkgs shoal.rpm; }

stays_up() {
	systemctl start shoal || return
	pid=$(systemctl show --property MainPID shoal)
	sleep 3
	systemctl is-active --quiet shoal && [ "$(systemctl show --property MainPID shoal)" = "$pid" ]
}

previous_format=$(data_format)
[ ! -e "$binary" ] || cp --preserve=mode "$binary" previous
if "install_$kind" && stays_up; then
	exit 0
fi

if [ -e previous ] && [ "$(sha256sum <previous)" = "$(sha256sum <"$binary")" ]; then
	echo "the binary was not replaced"
	exit 1
fi
journalctl --quiet --no-pager --output cat --lines 5 _SYSTEMD_UNIT=shoal.service || :
[ -e previous ] || exit 1
if [ "$(data_format)" != "$previous_format" ]; then
	echo "the new daemon has changed the data format, so the previous binary was not put back"
	exit 1
fi
replace previous "$binary"
systemctl restart shoal
# A package that is not configured would make every later run of apt fail.
[ "$kind" != deb ] || dpkg --configure shoal >/dev/null 2>&1 || :
echo "the new daemon did not come up, so the previous binary runs again"
[ "$kind" = archive ] || echo "the package manager lists the new version until the next installation"
exit 1
