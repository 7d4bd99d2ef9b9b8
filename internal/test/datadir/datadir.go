// Package datadir reads a manager's data directory without a running daemon, so that tests can compare the
// data of different managers or releases.
package datadir

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/seal"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// Passphrase decrypts the cluster backups that TestRecord has saved.
const Passphrase = "long enough for a test"

// Objects returns the cluster's objects as stored in the manager's newest snapshot and the Raft log after it,
// as one line of JSON each, in a fixed order. unlockKey is "" if the cluster does not use autolock. The
// daemon must not be running.
func Objects(dir, unlockKey string) ([]string, error) {
	id, err := ca.ReadIdentity(cluster.TLSDir(dir))
	if err != nil {
		return nil, err
	}
	file, err := seal.Load(cluster.KeyFile(dir), seal.Owner{ClusterID: id.ClusterID, NodeID: id.NodeID})
	if err != nil {
		return nil, err
	}
	var unlock *seal.UnlockKey
	if unlockKey != "" {
		k, err := seal.ParseUnlockKey(unlockKey)
		if err != nil {
			return nil, err
		}
		unlock = &k
	}
	key, err := file.Open(unlock)
	if err != nil {
		return nil, err
	}
	state := store.New()
	if err := cluster.NewRaft(cluster.RaftConfig{Dir: cluster.RaftDir(dir), Key: key}).LoadFromDisk(state); err != nil {
		return nil, err
	}
	return Lines(state.View())
}

// Lines returns the objects of a cluster state as one line of JSON each, in a fixed order.
func Lines(v *store.View) ([]string, error) {
	var lines []string
	for o := range v.Objects() {
		line, err := json.Marshal(struct { // The output includes fields with zero values, which snapshots omit.
			Kind   api.Kind
			Object api.Object
		}{o.Kind(), o})
		if err != nil {
			return nil, err
		}
		lines = append(lines, string(line))
	}
	return lines, nil
}

// Pack archives a data directory, an engine's volumes, or a backup target.
func Pack(dir, archive string) error {
	return tar("-czf", archive, "-C", dir, "--owner=0", "--group=0", "--exclude=./lock", "--exclude=./backingFsBlockDev", ".")
}

// Unpack extracts an archive made by Pack into an existing directory.
func Unpack(archive, dir string) error { return tar("-xzf", archive, "-C", dir, "--no-same-owner") }

func tar(args ...string) error {
	cmd := exec.Command("tar", args...)
	cmd.Env = append(os.Environ(), "LC_ALL=C")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("tar %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return nil
}
