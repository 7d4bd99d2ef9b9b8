package testbed

import "context"

// MakePgBackRest downloads and unpacks pgBackRest, with a shell. The result is cached for the next run.
func MakePgBackRest(ctx context.Context) (Debian, error) {
	const finish = `echo root:x:0:0:root:/root:/bin/sh >"$root/etc/passwd"; echo root:x:0: >"$root/etc/group"`
	return unpack(ctx, finish, []string{"pgbackrest", "dash"})
}
