# Downloads the stock kernel of a Debian release, without installing it, and makes DIR/vmlinuz,
# DIR/modules (an ext4 file system for /usr/lib/modules) and DIR/drivers (the modules that mount the
# root file system, named so that they sort in the order of loading).
#   kernel.sh DIR MIRROR RELEASE
set -eu
dir=$1 mirror=$2 release=$3
work=$dir/work
mkdir -p "$work/lists/partial" "$work/root/usr/lib" "$dir/drivers"
cd "$work"

# A sources list and a state of its own keep the other release out of this machine's apt.
echo "deb [arch=amd64 signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $release main" >sources.list
: >status
apt() {
	program=$1
	shift
	"$program" -o Dir::Etc::SourceList="$work/sources.list" -o Dir::Etc::SourceParts=- -o Dir::State::Lists="$work/lists" \
		-o Dir::State::status="$work/status" -o Dir::Cache="$work" -o APT::Architecture=amd64 -o APT::Sandbox::User=root "$@"
}
apt apt-get -qq --error-on=any update
package=$(apt apt-cache depends linux-image-amd64 | sed -n 's/^ *Depends: \(linux-image-.*\)/\1/p')
apt apt-get -qq download "$package"
version=${package#linux-image-}

# Older packages have their modules in /lib, newer ones in /usr/lib.
ln -s usr/lib root/lib
dpkg-deb --fsys-tarfile ./*.deb | tar -x --keep-directory-symlink -C root
cp "root/boot/vmlinuz-$version" "$dir/vmlinuz"
depmod -b root "$version"

n=10
modprobe -d root -S "$version" -C /dev/null --show-depends -a virtio_pci virtio_blk crc32c_generic ext4 >depends
for module in $(awk '$1 == "insmod" && !seen[$2]++ { print $2 }' depends); do
	n=$((n + 1))
	xz -dcf "$module" >"$dir/drivers/$n-$(basename "$module" .xz)"
done

mke2fs -q -t ext4 -O ^has_journal -d root/usr/lib/modules "$dir/modules" 1G
rm -rf "$work"
