package collect

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/system"

	"github.com/shoal-cluster/shoal/internal/doctor"
)

type noEngine struct{}

func (noEngine) Info(context.Context) (system.Info, error) {
	return system.Info{}, errors.New("nothing answers")
}

func TestStopped(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "daemon.log"), []byte("first\nno space\tleft\n\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for dir, want := range map[string]string{dir: "ends with: no space left", filepath.Join(dir, "not", "there"): "the daemon is not running"} {
		for _, f := range Stopped(t.Context(), noEngine{}, dir) {
			if f.Check == doctor.CheckCluster && !strings.Contains(f.Text, want) {
				t.Errorf("%s: %q lacks %q", dir, f.Text, want)
			}
			if f.Check == doctor.CheckDisk && f.Level == doctor.Fail && strings.Contains(f.Text, "no such file") {
				t.Errorf("%s: %s", dir, f.Text)
			}
		}
	}
}
