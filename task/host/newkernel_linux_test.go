package host

import (
	"testing"
	"testing/fstest"
	"time"
)

func TestNewKernelRequiresReboot(t *testing.T) {
	for _, c := range []struct {
		version     string
		installedAt int64
		want        bool
	}{
		{"6.1.0-10-amd64", 2000, true},
		{"6.12.43+deb13-amd64", 2000, true},
		{"6.1.0-10-amd64", 500, false},
		{"6.1.0-9-amd64", 2000, false},
		{"6.1.0-8-amd64", 2000, false},
	} {
		root := fstest.MapFS{
			"etc/debian_version":           {},
			"proc/sys/kernel/osrelease":    {Data: []byte("6.1.0-9-amd64\n")},
			"proc/stat":                    {Data: []byte("ctxt 7\nbtime 1000\nprocesses 9\n")},
			"boot/vmlinuz-" + c.version:    {},
			"boot/initrd.img-" + c.version: {ModTime: time.Unix(c.installedAt, 0)},
		}
		if got, _ := runner(nil).rebootRequired(t.Context(), root); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}
