package testbed

import "context"

// MakeBIND downloads and unpacks the DNS server BIND and nsupdate. Installing them would start a server on the machine.
func MakeBIND(ctx context.Context) (Debian, error) {
	return unpack(ctx, `mknod -m 666 "$root/dev/urandom" c 1 9`, []string{"bind9", "bind9-dnsutils"})
}
