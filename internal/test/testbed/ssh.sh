# Finishes the file system that OpenSSH and rsync run in.

# sshd reads the network as a user of its own, in an empty directory.
mkdir -p "$root/run/sshd"
cat >"$root/etc/passwd" <<END
root:x:0:0:root:/root:/bin/sh
sshd:x:100:65534::/run/sshd:/usr/sbin/nologin
END
cat >"$root/etc/group" <<END
root:x:0:
nogroup:x:65534:
END
