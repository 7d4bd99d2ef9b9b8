# Stores the package or archive on standard input in a temporary directory, and checks it.
directory=$1 kind=$2 checksum=$3
cd "$directory"
cat >"shoal.$kind"
if [ "$(sha256sum <"shoal.$kind")" != "$checksum  -" ]; then
	echo "the file was damaged during the upload" >&2
	exit 1
fi
case $kind in
archive) tar -xzf shoal.archive --no-same-owner ;;
deb) dpkg-deb --extract shoal.deb . ;;
rpm) exec rpm --upgrade --replacepkgs --test shoal.rpm ;;
esac
if ! usr/bin/shoal --version; then
	echo "the new binary does not run on this host" >&2
	exit 1
fi
