package membership

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster"
)

func TestIdentityFile(t *testing.T) {
	dir := t.TempDir()
	if _, ok, err := loadIdentity(dir); ok || err != nil {
		t.Fatalf("no file: %v, %v; want a node in no cluster", ok, err)
	}
	if err := os.Mkdir(cluster.RaftDir(dir), 0o700); err != nil {
		t.Fatal(err)
	}
	whole := Identity{
		Format: dataFormat, NodeID: "n", ClusterID: "c", ListenAddr: "0.0.0.0:2377", AdvertiseAddr: "192.0.2.1:2377",
		DataPathAddr: "192.0.2.1", DataPathPort: 4789,
	}
	if err := whole.save(dir); err != nil {
		t.Fatal(err)
	}
	if got, ok, err := loadIdentity(dir); !ok || err != nil || !reflect.DeepEqual(got, whole) {
		t.Fatalf("got %+v, %v, %v; want %+v", got, ok, err, whole)
	}
	for name, change := range map[string]func(*Identity){
		"node":      func(id *Identity) { id.NodeID = "" },
		"cluster":   func(id *Identity) { id.ClusterID = "" },
		"listen":    func(id *Identity) { id.ListenAddr = "" },
		"advertise": func(id *Identity) { id.AdvertiseAddr = "192.0.2.1" },
		"data path": func(id *Identity) { id.DataPathAddr = "eth0" },
		"port":      func(id *Identity) { id.DataPathPort = 0 },
	} {
		part := whole
		change(&part)
		if err := part.save(dir); err != nil {
			t.Fatal(err)
		}
		if _, _, err := loadIdentity(dir); !errdefs.IsDataLoss(err) || !strings.Contains(err.Error(), filepath.Join(dir, identityFile)+" is damaged") {
			t.Errorf("without its %s: %v", name, err)
		}
	}
	later := fmt.Sprintf(`{"Format": %d, "Node": "named otherwise"}`, convertedFormat+1)
	if err := os.WriteFile(filepath.Join(dir, identityFile), []byte(later), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, _, err := loadIdentity(dir); !errdefs.IsFailedPrecondition(err) || !strings.Contains(err.Error(), "run the release that wrote it") {
		t.Errorf("what a later release wrote: %v", err)
	}
	if err := os.WriteFile(filepath.Join(dir, identityFile), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, _, err := loadIdentity(dir); err == nil {
		t.Error("half a file was read")
	}
}
