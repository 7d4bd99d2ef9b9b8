package volume

import (
	"os"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestHostPathOnMissingDisk(t *testing.T) {
	h := newHost(t)
	disks := PathDisks{Dir: t.TempDir()}
	h.executor.Disks, h.agent.Disks = disks, disks
	point := directoryWith(t, "db/rows", "1")
	path := point + "/db"
	h.volume = api.TaskVolume{Other: &api.TaskData{HostPaths: []api.TaskHostPath{{HostPath: path}}}}
	withDisk := mountTable() + "/dev/sdb1 " + point + " ext4 rw 0 0\n"
	must(t, h.start())
	created := h.last

	disks.facts(path, withDisk)
	if why := disks.loss(path, mountTable()); why != "" {
		t.Errorf("the files were moved to another disk, but %s", why)
	}
	must(t, os.RemoveAll(path))
	if why := disks.loss(path, withDisk); why != "" {
		t.Errorf("the directory was deleted, but %s", why)
	}

	must(t, os.MkdirAll(path+"/other-mount", 0o755))
	_, backupErr := h.agent.hostPathSource(t.Context(), path)
	for _, err := range []error{h.start(), h.executor.Start(t.Context(), created), backupErr} {
		if err == nil || !strings.Contains(err.Error(), point+" is not mounted") {
			t.Errorf("without the disk: %v", err)
		}
	}
	if f := disks.facts(path, mountTable()); f.Lost == "" || !f.HasData || f.Digest != "" {
		t.Errorf("without the disk: %+v", f)
	}
	_, err := h.agent.Run(t.Context(), api.VolumeJob{Kind: api.JobConfirmPath, Volumes: []api.JobVolume{{HostPath: path}}}, nil)
	must(t, err)
	must(t, h.start())
}
