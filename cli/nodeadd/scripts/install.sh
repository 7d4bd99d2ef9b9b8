# Has the binary of the release that stage.sh has stored install itself.
directory=$1 kind=$2 prefix=$3
exec >&2 </dev/null
cd "$directory"
source=$directory/shoal.$kind
case $kind in
archive) source=$directory ;;
rpm) if command -v rpm2archive >/dev/null; then rpm2archive - <"$source" | tar -xz; else rpm2cpio "$source" | cpio -id --quiet; fi ;;
esac
usr/bin/shoal system install --start --prefix "$prefix" "$source"
