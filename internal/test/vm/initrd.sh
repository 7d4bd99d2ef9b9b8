# Makes DIR/initrd, and DIR/disk, which starts as a copy of ROOT/disk and takes the guest's writes.
# At the first boot, the initial RAM disk installs shoal as `make install` does, and the file IMAGES
# as /images.tar.
#   initrd.sh DIR ROOT KERNEL SOURCE SHOAL IMAGES ADDRESS
set -eu
dir=$1 root=$2 kernel=$3 source=$4 shoal=$5 images=$6 address=$7
guest=$source/internal/test/vm/guest
tree=$dir/tree
units=$tree/install/etc/systemd/system

umask 022
mkdir -p "$tree/dev" "$tree/root" "$units/multi-user.target.wants"
install -D /usr/bin/busybox "$tree/bin/busybox"
install "$guest/init" "$tree/init"
cp -r "$kernel/drivers" "$tree/drivers"

install -D "$shoal" "$tree/install/usr/local/bin/shoal"
install -D -m 0644 "$source/packaging/sysctl.conf" "$tree/install/etc/sysctl.d/60-shoal.conf"
sed 's|@BINDIR@|/usr/local/bin|' "$source/packaging/shoal.service" >"$units/shoal.service"
install "$guest/commands" "$tree/install/usr/local/bin/test-commands"
sed "s|@ADDRESS@|$address|" "$guest/test-commands.service" >"$units/test-commands.service"
ln -s ../shoal.service ../test-commands.service "$units/multi-user.target.wants"
cp "$images" "$tree/install/images.tar"

(cd "$tree" && find . | cpio --quiet -o -H newc) >"$dir/initrd"
rm -rf "$tree"
qemu-img create -q -f qcow2 -F raw -b "$root/disk" "$dir/disk"
