package command

import (
	"strings"
	"testing"
)

func TestSSHArgs(t *testing.T) {
	for address, want := range map[string]string{
		"ssh://root@m1": "-l root -o ConnectTimeout=30 -o ServerAliveInterval=15 -T -- m1 " +
			"shoal --host unix:///run/shoal.sock system dial-stdio",
		"ssh://m1:2222/run/other/api.sock": "-p 2222 -o ConnectTimeout=30 -o ServerAliveInterval=15 -T -- m1 " +
			"shoal --host unix:///run/other/api.sock system dial-stdio",
	} {
		got, err := sshArgs(address)
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("%s: %v %s", address, err, got)
		}
	}
}
