package doctor

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestSelfTest(t *testing.T) {
	for test, want := range map[api.SelfTest]Level{
		{CreateContainer: api.Attempt{Succeeded: true}}:                 OK,
		{CreateContainer: api.Attempt{Problem: "no space left"}}:        Fail,
		{CreateContainer: api.Attempt{Problem: "slow", TimedOut: true}}: Warn,
		{HTTPS: api.Attempt{Problem: "closed"}}:                         Warn,
	} {
		var got findings
		got.createContainer(test.CreateContainer)
		got.proxyPort("443/tcp", test.HTTPS)
		if len(got) != 1 || got[0].Level != want {
			t.Errorf("%+v: %+v", test, got)
		}
	}
}

func TestEngineDiskWithoutInodes(t *testing.T) {
	for _, imageGC := range []int{0, 80} {
		var got findings
		got.engineDisk(&EngineDisk{FileSystem: api.FileSystem{Used: 1, Free: 99, Inodes: 5000}, ImageGC: imageGC}, "")
		if len(got) != 1 || got[0].Level != Warn || !strings.Contains(got[0].Text, "0 of 5000 inodes free") {
			t.Errorf("%+v", got)
		}
	}
}
