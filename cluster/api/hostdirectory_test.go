package api

import "testing"

func TestIsHostDirectory(t *testing.T) {
	for hostPath, want := range map[string]bool{
		"/": true, "/etc/nginx": true, "/home/ann": true, "/home/ann/.ssh": true, "/root/.docker": true, "/srv": true,
		"/var/lib": true, "/var/lib/docker/volumes": true, "/dev/sdb1": true,
		"/data": false, "/etcd": false, "/home/ann/shop/db": false, "/srv/shop": false, "/srv/shop/.config": false, "/var/lib/mysql": false,
	} {
		if got := IsHostDirectory(hostPath); got != want {
			t.Errorf("%s: got %t", hostPath, got)
		}
	}
}
