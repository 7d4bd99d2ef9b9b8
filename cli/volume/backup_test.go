package volume

import (
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestSplitRestoreArgs(t *testing.T) {
	for line, want := range map[string][2]string{
		"data":                 {"", "data"},
		"data /mnt":            {"", "data /mnt"},
		"data log":             {"log", "data"},
		"data log wal s3://b/": {"log wal", "data s3://b/"},
	} {
		others, rest := splitRestoreArgs(strings.Fields(line))
		if !slices.Equal(others, strings.Fields(want[0])) || !slices.Equal(rest, strings.Fields(want[1])) {
			t.Errorf("%s: got %q and %q, want %q", line, others, rest, want)
		}
	}
}

func TestRestorePlanMustMatchTheNames(t *testing.T) {
	planned := []api.VolumeReplacement{{Volume: "data", OldNode: "n1"}, {Volume: "log", OldNode: "n1"}, {Volume: "empty"}}
	for names, isAccepted := range map[string]bool{"data": false, "data log": true, "data log empty": true, "data log other": false} {
		if err := checkRestorePlan(planned, strings.Fields(names)); (err == nil) != isAccepted {
			t.Errorf("%s: %v", names, err)
		}
	}
}
